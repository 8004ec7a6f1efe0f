package snapshots

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"raftmaster/cluster/master/backup"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// Take implements backup.Options.Take.
func (b *Backend) Take() (backup.Header, fsm.Snapshot, bool) {
	st := b.Status()
	current := checkHasState(st) == nil && !outdated(st)
	return b.header(), b.Node.Snapshot(), current
}

// outdated reports whether the cluster goes on without this master, whose backup would get the newest name all the
// same. A master that reaches no leader may be the last survivor, and does not count as outdated.
func outdated(st adminapi.Status) bool {
	if st.Fenced || st.Role == adminapi.RoleRemoved {
		return true
	}
	behind := slices.ContainsFunc(st.Quorum.Peers, func(p adminapi.Peer) bool { return p.Self && p.OutOfSync != "" })
	return behind && st.Quorum.OtherLeads()
}

// RegisterMetrics registers the metrics of scheduled backups.
func RegisterMetrics(registry prometheus.Registerer, schedule *backup.Schedule) {
	metrics := promauto.With(registry)
	metrics.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "raftmaster_saved_snapshot_age_seconds",
		Help: "Time since the last scheduled snapshot, or since the start.",
	}, func() float64 { return schedule.Stats().Age.Seconds() })
	metrics.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "raftmaster_saved_snapshots",
		Help: "Scheduled snapshots of this master in the snapshot directory.",
	}, func() float64 { return float64(schedule.Stats().Files) })
	metrics.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "raftmaster_saved_snapshot_bytes",
		Help: "Total size of this master's scheduled snapshots.",
	}, func() float64 { return float64(schedule.Stats().Bytes) })
	metrics.NewCounterFunc(prometheus.CounterOpts{
		Name: "raftmaster_saved_snapshot_failures_total",
		Help: "Scheduled snapshots that could not be saved.",
	}, func() float64 { return float64(schedule.Stats().Failures) })
}
