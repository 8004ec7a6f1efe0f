package adminapi

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// Response headers of GET /v1/snapshot, and the media type.
const (
	HeaderSnapshotIndex = "X-Raftmaster-Index"
	HeaderSnapshotBytes = "X-Raftmaster-Estimated-Bytes"
	// SnapshotContentType is used in both directions. A web page cannot send it without a CORS preflight.
	SnapshotContentType = "application/vnd.raftmaster.snapshot"
)

// RestoreRequest is the query of POST /v1/snapshot/restore, whose body is the snapshot.
type RestoreRequest struct {
	DryRun            bool `json:"dry_run"`
	ForceOtherCluster bool `json:"force_other_cluster"`
}

// Restore uploads a snapshot file of size bytes to the leader. Client.Timeout does not apply.
func (c *Client) Restore(
	ctx context.Context, endpoint string, r RestoreRequest, file io.Reader, size int64,
) (result RestoreResult, err error) {
	url := fmt.Sprintf("%s/v1/snapshot/restore?dry_run=%t&force_other_cluster=%t",
		endpoint, r.DryRun, r.ForceOtherCluster)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, file)
	if err != nil {
		return result, err
	}
	req.ContentLength = size
	req.Header.Set("Content-Type", SnapshotContentType)
	req.Header.Set("Expect", "100-continue") // lets the leader reject the caller before the upload
	resp, err := c.Do(req)
	if err != nil {
		return result, err
	}
	defer resp.Body.Close()
	err = json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&result)
	return result, err
}

// RestoreResult is the outcome of a RestoreRequest.
type RestoreResult struct {
	// Index, Cluster, TakenMillis and Release describe the snapshot.
	Index       uint64 `json:"index"`
	Cluster     string `json:"cluster_id"`
	TakenMillis int64  `json:"taken_millis"`
	Release     string `json:"release"`
	// OtherCluster is true if the snapshot was taken from a different cluster.
	OtherCluster bool `json:"other_cluster"`
	// Snapshot counts the contents of the snapshot.
	Snapshot RestoreCounts `json:"snapshot"`
	DryRun   bool          `json:"dry_run"`
	// Peers holds up to MaxRestorePeers addresses of the snapshot's live workers and application drivers. After the
	// restore, the leader announces itself to all of them.
	Peers []string `json:"peers,omitempty"`
	// RetainedDrivers is the limit of the history of drivers during the restore. The snapshot's waiting drivers are not
	// started: they enter that history as UNKNOWN. Releases before 0.5.0 omit the field.
	RetainedDrivers *int `json:"retained_drivers,omitempty"`
}

// MaxRestorePeers bounds RestoreResult.Peers.
const MaxRestorePeers = 6

// TakenOver describes the workers, applications and drivers that the restore takes over from another cluster. It
// returns "" if there are none.
func (r RestoreResult) TakenOver() string {
	c := r.Snapshot
	if !r.OtherCluster || c.WorkersLive+c.AppsActive+c.DriversActive == 0 {
		return ""
	}
	s := fmt.Sprintf("live workers: %d, active applications: %d, active drivers: %d",
		c.WorkersLive, c.AppsActive, c.DriversActive)
	if len(r.Peers) > 0 {
		s += ", at " + strings.Join(r.Peers, ", ")
		if len(r.Peers) < c.WorkersLive+c.AppsActive {
			s += ", ..."
		}
	}
	return s
}

// RestoreCounts counts the contents of a snapshot.
type RestoreCounts struct {
	WorkersLive      int `json:"workers_live"`
	WorkersDead      int `json:"workers_dead"`
	AppsActive       int `json:"apps_active"`
	AppsCompleted    int `json:"apps_completed"`
	Executors        int `json:"executors"`
	DriversActive    int `json:"drivers_active"`
	DriversCompleted int `json:"drivers_completed"`
}
