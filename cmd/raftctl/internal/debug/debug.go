package debug

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"raftmaster/cluster/security/redact"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

const (
	// bundleFormat is the version of the bundle's layout.
	bundleFormat = 1
	// minPartTimeout leaves time for a profile, which takes longer than a status.
	minPartTimeout = 15 * time.Second
	// profileSuffix ends the names of profiles. They are binary and hold only addresses, counts and function names, so
	// they are not redacted.
	profileSuffix = ".pb.gz"
	// defaultCPUProfile and maxCPUProfile are the default and the limit of --cpu-profile.
	defaultCPUProfile = adminapi.DefaultCPUProfileMillis * time.Millisecond
	maxCPUProfile     = adminapi.MaxCPUProfileMillis * time.Millisecond
)

// bundleParts lists the files collected from each master besides events.json and the CPU profile. Each is at most
// adminapi.MaxDebugBytes.
var bundleParts = []struct{ file, path string }{
	{"status.json", "/v1/status"},
	{"health.json", "/v1/health"},
	{"peers.json", "/v1/peers"},
	{"metrics.txt", "/metrics"},
	{"log-level.json", "/v1/log-level"},
	{"config.json", "/v1/debug/config"},
	{"disk.json", "/v1/debug/disk"},
	{"process.json", "/v1/debug/process"},
	{"raft.json", "/v1/debug/raft"},
	{"log.txt", "/v1/debug/log"},
	{"goroutines.txt", "/v1/debug/goroutines"},
	{"heap" + profileSuffix, "/v1/debug/heap"},
}

var unsafeInFileName = regexp.MustCompile(`^\.|\.\.|[^0-9A-Za-z.-]`)

// Manifest is the manifest.json of a bundle.
type Manifest struct {
	Format         int    `json:"format"`
	CreatedMillis  int64  `json:"created_millis"`
	RaftctlVersion string `json:"raftctl_version"`
	// Leader and Problem are the same as in "status".
	Leader  *adminapi.Leader `json:"leader"`
	Problem string           `json:"problem"`
	// StatesEqual reports whether the masters have the same digest. It is null unless several responded, all at one
	// index.
	StatesEqual *bool             `json:"states_equal"`
	Masters     []*masterManifest `json:"masters"`
	// Redacted explains how secrets were handled.
	Redacted string `json:"redacted"`
}

type masterManifest struct {
	Endpoint     string `json:"endpoint"`
	Node         string `json:"node"`
	NodeID       string `json:"node_id"`
	Version      string `json:"version"`
	State        string `json:"state"`
	Role         string `json:"role"`
	Term         uint64 `json:"term"`
	AppliedIndex uint64 `json:"applied_index"`
	StateIndex   uint64 `json:"state_index"`
	StateDigest  string `json:"state_digest"`
	// ClockOffsetMillis is how far the master's clock is ahead of this machine's, within half of RoundTripMillis.
	ClockOffsetMillis int64 `json:"clock_offset_millis"`
	RoundTripMillis   int64 `json:"round_trip_millis"`
	// Error is set if the master did not respond at all.
	Error   string        `json:"error"`
	Parts   []part        `json:"parts"`
	Missing []missingPart `json:"missing"`
}

type part struct {
	Name      string `json:"name"`
	File      string `json:"file"`
	Bytes     int    `json:"bytes"`
	Truncated bool   `json:"truncated"`

	data []byte
}

type missingPart struct {
	Name  string `json:"name"`
	Error string `json:"error"`
}

// debugResult is the JSON output of "debug".
type debugResult struct {
	File  string `json:"file"`
	Bytes int64  `json:"bytes"`
	Manifest
}

func debugCommand(env *ctl.Env) *cobra.Command {
	var file string
	var cpuProfile time.Duration
	cmd := &cobra.Command{
		Use:   "debug",
		Short: "Collect diagnostics from all masters into one archive",
		Long: `Collect status, events, metrics, configuration, logs and profiles from all masters
into one archive. No leader is needed. All masters take their CPU profiles at the
same time.

Secrets are redacted; the names of hosts, users and applications are not.
Configuration, logs and profiles require a token with the role operate.`,
		Example: "  raftctl debug -o case-1234.tar.gz",
	}
	env.Bind(cmd, func(ctx context.Context, _ string) error {
		if cpuProfile < 0 || cpuProfile > maxCPUProfile {
			return ctl.ExitUsage.Errorf("--cpu-profile must be between 0 and %s", maxCPUProfile)
		}
		return collectBundle(ctx, env, file, cpuProfile)
	})
	cmd.Flags().DurationVar(&cpuProfile, "cpu-profile", defaultCPUProfile,
		fmt.Sprintf("length of the CPU profile, at most %s; 0 leaves it out", maxCPUProfile))
	cmd.Flags().StringVar(&file, "file", "", "archive to create (default: raftmaster-debug-TIME.tar.gz)")
	// As in similar tools, -o can name the archive. No output format ends in "gz".
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if strings.HasSuffix(env.Output, "gz") {
			if file != "" {
				return ctl.ExitUsage.Errorf("-o and --file both name an archive")
			}
			file = env.Output
			env.Output = "table"
		}
		return nil
	}
	return cmd
}

func collectBundle(ctx context.Context, env *ctl.Env, file string, cpuProfile time.Duration) error {
	now := time.Now()
	name := "raftmaster-debug-" + now.UTC().Format("20060102T150405Z")
	if file == "" {
		file = name + ".tar.gz"
	}
	if _, err := os.Lstat(file); err == nil {
		return ctl.ExitUsage.Errorf("%s already exists: choose another name with --file", file)
	}
	s, err := env.MemberStatus(ctx)
	if err != nil {
		return err
	}
	env.WarnOfBalancer(ctx)
	secrets := redact.New(redact.Options{Literals: []string{env.Client.Token}})
	results := adminapi.Each(s.Endpoints(), func(endpoint string) (*masterManifest, error) {
		return collectMaster(ctx, env, endpoint, secrets, cpuProfile)
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	r := debugResult{File: file, Manifest: Manifest{
		Format: bundleFormat, CreatedMillis: now.UnixMilli(), RaftctlVersion: env.Build.Version, Leader: s.Leader(),
		Problem: s.Problem(), Redacted: "values that look like secrets are replaced by " + redact.Mark,
	}}
	used := map[string]int{}
	for _, result := range results {
		m := result.Value
		dir := "masters/" + unsafeInFileName.ReplaceAllString(m.Node, "_")
		used[dir]++
		if used[dir] > 1 {
			dir += fmt.Sprint("-", used[dir])
		}
		for i, p := range m.Parts {
			m.Parts[i].File = dir + "/" + p.File
		}
		r.Masters = append(r.Masters, m)
	}
	r.StatesEqual = statesEqual(r.Masters)
	r.Bytes, err = writeBundle(file, name, r.Manifest, secrets)
	if err != nil {
		return fmt.Errorf("write bundle: %w", err)
	}
	if err := env.Print(r, r.table); err != nil {
		return err
	}
	if err := ctl.PartialError(env, results); err != nil {
		return fmt.Errorf("the bundle is incomplete: %w", err)
	}
	return nil
}

// collectMaster fetches the parts of one master. It always returns a manifest, along with the first error.
func collectMaster(
	ctx context.Context, env *ctl.Env, endpoint string, secrets *redact.Redactor, cpuProfile time.Duration,
) (*masterManifest, error) {
	sent := time.Now()
	st, firstErr := env.Client.Status(ctx, endpoint)
	m := &masterManifest{
		Endpoint: endpoint, Node: st.Address, NodeID: st.NodeID, Version: st.Version, State: st.State, Role: st.Role,
		Term: st.Term, AppliedIndex: st.AppliedIndex, StateIndex: st.StateIndex, StateDigest: st.StateDigest,
		Parts: []part{}, Missing: []missingPart{},
	}
	if firstErr != nil {
		m.Error = ctl.Reason(firstErr)
		return m, firstErr
	}
	m.RoundTripMillis = time.Since(sent).Milliseconds()
	m.ClockOffsetMillis = st.NowMillis - sent.UnixMilli() - m.RoundTripMillis/2
	add := func(file string, data []byte, truncated bool, err error) {
		name, _, _ := strings.Cut(file, ".")
		if err != nil {
			m.Missing = append(m.Missing, missingPart{name, ctl.Reason(err)})
			if firstErr == nil {
				firstErr = err
			}
			return
		}
		if !strings.HasSuffix(file, profileSuffix) {
			data = []byte(secrets.Text(string(data)))
		}
		m.Parts = append(m.Parts, part{name, file, len(data), truncated, data})
	}
	// The profile comes first, so that it covers the same period on all masters, and not the work of the other parts.
	if millis := cpuProfile.Milliseconds(); millis > 0 {
		url := fmt.Sprintf("%s/v1/debug/cpu?for_millis=%d", endpoint, millis)
		data, truncated, err := fetchPart(ctx, env, url, cpuProfile)
		add("cpu"+profileSuffix, data, truncated, err)
	}
	for _, p := range bundleParts {
		data, truncated, err := fetchPart(ctx, env, endpoint+p.path, 0)
		add(p.file, data, truncated, err)
	}
	data, err := fetchEvents(ctx, env, endpoint)
	add("events.json", data, false, err)
	return m, firstErr
}

func fetchEvents(ctx context.Context, env *ctl.Env, endpoint string) ([]byte, error) {
	events, err := readEvents(ctx, env, endpoint, nil, 0)
	if err != nil {
		return nil, err
	}
	return json.MarshalIndent(events.Events, "", "  ")
}

// fetchPart reads a part for which the master needs the time takes, in addition to that of an ordinary request.
func fetchPart(
	ctx context.Context, env *ctl.Env, url string, takes time.Duration,
) (data []byte, truncated bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, takes+max(env.Timeout, minPartTimeout))
	defer cancel()
	resp, err := env.Open(ctx, url)
	if err != nil {
		return nil, false, err
	}
	defer resp.Body.Close()
	data, err = io.ReadAll(io.LimitReader(resp.Body, adminapi.MaxDebugBytes))
	truncated = len(data) == adminapi.MaxDebugBytes || resp.Header.Get(adminapi.HeaderTruncated) != ""
	return data, truncated, err
}

func statesEqual(masters []*masterManifest) *bool {
	var indexes, digests []string
	for _, m := range masters {
		if m.Error == "" {
			indexes = append(indexes, fmt.Sprint(m.StateIndex))
			digests = append(digests, m.StateDigest)
		}
	}
	if len(indexes) < 2 || len(ctl.Distinct(indexes)) > 1 {
		return nil
	}
	return new(len(ctl.Distinct(digests)) == 1)
}

func (r debugResult) table(t *ctl.Table) {
	t.Row("MASTER", "STATE", "TERM", "VERSION", "CLOCK", "PARTS", "MISSING", "ENDPOINT")
	for _, m := range r.Masters {
		if m.Error != "" {
			t.Row("", "unreachable", "", "", "", 0, "all", m.Endpoint)
			continue
		}
		clock := fmt.Sprintf("%+dms ±%d", m.ClockOffsetMillis, (m.RoundTripMillis+1)/2)
		var missing []string
		for _, p := range m.Missing {
			missing = append(missing, p.Name)
		}
		t.Row(m.Node, m.State, m.Term, m.Version, clock, len(m.Parts), ctl.List(missing), m.Endpoint)
	}
	t.Notef("wrote %s (%s)\n"+
		"next: review it before sharing; it names hosts, users and applications", r.File, ctl.Bytes(r.Bytes))
}
