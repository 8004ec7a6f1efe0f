// Package top implements "raftctl top", a full-screen view of the cluster.
//
// It is a Bubble Tea program: model holds all state and changes only in Update. At most one poll runs at a time, as a
// tea.Cmd.
package top

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

// Limits of the refresh interval.
const (
	minInterval = 500 * time.Millisecond
	maxInterval = time.Minute
)

// Command returns the top command.
func Command(env *ctl.Env) *cobra.Command {
	m := &model{}
	cmd := &cobra.Command{
		Use:     "top",
		Short:   "Watch masters, workers, applications and drivers in a full-screen view",
		Example: "  raftctl top --interval 1s",
		Long: "Watch masters, workers, applications and drivers in a full-screen view.\n\nPress ? for the keys. " +
			"Rates are measured at the leader.",
	}
	env.Bind(cmd, func(parent context.Context, _ string) error {
		if m.interval < minInterval || m.interval > maxInterval {
			return ctl.ExitUsage.Errorf("--interval must be between %v and %v", minInterval, maxInterval)
		}
		if !env.InTTY || !env.CanRedraw() || env.JSON() {
			return ctl.ExitUsage.Errorf("top requires a terminal and table output\nnext: use raftctl status --watch")
		}
		ctx, cancel := context.WithCancel(parent)
		defer cancel()
		m.poll = func() tea.Msg { return poll(ctx, env) }
		// The window size applies only if the terminal does not report one.
		_, err := tea.NewProgram(m, tea.WithContext(ctx), tea.WithInput(env.In), tea.WithOutput(env.Out),
			tea.WithoutSignalHandler(), tea.WithWindowSize(80, 24)).Run()
		if parent.Err() != nil {
			return nil
		}
		return err
	})
	cmd.Flags().DurationVar(&m.interval, "interval", 2*time.Second, "refresh interval")
	return cmd
}

// sample is the result of one poll.
type sample struct {
	at      time.Time
	cluster ctl.ClusterStatus
	problem error // the error that "status" would return
	// source identifies the process that served the lists. It is empty if they could not be read.
	source  string
	workers adminapi.WorkersResponse
	apps    adminapi.AppsResponse
	drivers adminapi.DriversResponse
	// commits counts the leader's commits by command. It is nil without a leader.
	commits map[string]float64
}

// poll reads the status of all members and the lists of the most up-to-date one.
func poll(ctx context.Context, env *ctl.Env) (s sample) {
	defer func() { s.at = time.Now() }()
	if s.cluster, s.problem = env.MemberStatus(ctx); s.problem != nil {
		return s
	}
	s.problem = env.CheckHealth(ctx, s.cluster)
	best := s.cluster.Best()
	for path, v := range map[string]any{"/v1/workers": &s.workers, "/v1/apps": &s.apps, "/v1/drivers": &s.drivers} {
		if err := env.Client.Get(ctx, best.Endpoint, path, v); err != nil {
			s.problem = fmt.Errorf("the lists are stale: %w", env.RequestError(best.Endpoint, err))
			return s
		}
	}
	s.source = best.Value.BootID + best.Endpoint
	var metrics []byte
	// else the rates show "-"
	if best.Value.Serving() && env.Client.Get(ctx, best.Endpoint, "/metrics", &metrics) == nil {
		s.commits = parseCommits(string(metrics))
	}
	return s
}

var commitCount = regexp.MustCompile(`(?m)^raftmaster_commit_duration_seconds_count\{command="(\w+)"\} (\S+)`)

// parseCommits extracts the commit counts by command from Prometheus text.
func parseCommits(metrics string) map[string]float64 {
	counts := map[string]float64{}
	for _, match := range commitCount.FindAllStringSubmatch(metrics, -1) {
		if n, err := strconv.ParseFloat(match[2], 64); err == nil {
			counts[match[1]] = n
		}
	}
	return counts
}

// rates holds formatted events per second. A field is empty if the rate is unknown.
type rates struct{ registrations, launches, heartbeats string }

// ratesBetween compares two samples, which must come from the same process.
func ratesBetween(before, after sample) (r rates) {
	if after.source == "" || after.source != before.source {
		return r
	}
	perSecond := func(n float64) string { return fmt.Sprintf("%.1f/s", max(n, 0)/after.at.Sub(before.at).Seconds()) }
	commits := func(command string) float64 { return after.commits[command] - before.commits[command] }
	if before.commits != nil && after.commits != nil {
		r.registrations = perSecond(commits("RegisterWorker") + commits("RegisterApplication") +
			commits("SubmitDriver"))
		r.launches = perSecond(commits("PlaceExecutors"))
	}
	// Heartbeats are further apart than samples, so each changed timestamp is one heartbeat.
	last, heartbeats := map[string]int64{}, 0.0
	for _, w := range before.workers.Workers {
		last[w.ID] = w.LastHeartbeatMillis
	}
	for _, w := range after.workers.Workers {
		if w.LastHeartbeatMillis > last[w.ID] {
			heartbeats++
		}
	}
	r.heartbeats = perSecond(heartbeats)
	return r
}
