package admin

import (
	"math"
	"regexp"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// Label values of decode_errors_total are class names chosen by peers, and each one costs memory forever, here and in
// Prometheus. Only the first maxReasons that match plainName get a label; the rest are counted as otherReason.
const (
	maxReasons  = 32
	otherReason = "other"
)

var plainName = regexp.MustCompile(`^[\w.$ -]{1,128}$`)

// Metrics holds the master's histograms and counters, and collects its gauges from a Backend at each scrape.
type Metrics struct {
	backend      *Backend
	apply, plan  prometheus.Histogram
	commit       *prometheus.HistogramVec
	decodeErrors *prometheus.CounterVec
	reclaims     *prometheus.CounterVec
	connections  *prometheus.GaugeVec

	mu            sync.Mutex
	reasons       map[string]bool // label values of decodeErrors
	lastTerm      uint64          // newest term in the leader history that has been seen
	leaderChanges uint64
}

// NewMetrics registers the metrics with reg. It panics if they are already registered there.
func NewMetrics(reg prometheus.Registerer, b *Backend) *Metrics {
	reg = prometheus.WrapRegistererWithPrefix("raftmaster_", reg)
	factory := promauto.With(reg)
	cpuBuckets := prometheus.ExponentialBuckets(1e-6, 4, 12) // from one map lookup to a stall
	m := &Metrics{
		backend: b,
		apply: factory.NewHistogram(prometheus.HistogramOpts{
			Name: "apply_duration_seconds", Help: "Time to apply one batch of committed commands.", Buckets: cpuBuckets,
		}),
		plan: factory.NewHistogram(prometheus.HistogramOpts{
			Name: "plan_duration_seconds", Help: "Duration of one scheduling pass on the leader.", Buckets: cpuBuckets,
		}),
		commit: factory.NewHistogramVec(prometheus.HistogramOpts{
			Name: "commit_duration_seconds", Help: "Time from proposing a command to applying it on the leader.",
			Buckets: prometheus.ExponentialBuckets(1e-4, 2, 17), // from a disk sync to a failed election
		}, []string{"command"}),
		decodeErrors: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "decode_errors_total", Help: "Spark frames and messages that could not be decoded.",
		}, []string{"reason"}),
		reclaims: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "reclaims_total", Help: "Executors that fair sharing has reclaimed, by action: park or evict.",
		}, []string{"action"}),
		connections: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: "connections", Help: "Open connections on the cluster port: spark or internal.",
		}, []string{"kind"}),
		reasons: map[string]bool{"frame": true, "message": true},
	}
	// Create the fixed label values, so that an idle master reports them as 0.
	m.connections.WithLabelValues("spark")
	m.connections.WithLabelValues("internal")
	for _, action := range reclaimActions {
		m.reclaims.WithLabelValues(action)
	}
	for reason := range m.reasons {
		m.decodeErrors.WithLabelValues(reason)
	}
	reg.MustRegister(m)
	return m
}

// Applied records the time that the state machine took for one batch.
func (m *Metrics) Applied(took time.Duration) { m.apply.Observe(took.Seconds()) }

// Committed records the time from proposal to application. The command name must come from a fixed set.
func (m *Metrics) Committed(command string, took time.Duration) {
	m.commit.WithLabelValues(command).Observe(took.Seconds())
}

// Planned records the duration of one scheduling pass.
func (m *Metrics) Planned(took time.Duration) { m.plan.Observe(took.Seconds()) }

// DecodeError counts a frame or message that could not be decoded. The reason may come from a peer.
func (m *Metrics) DecodeError(reason string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.reasons) < maxReasons && plainName.MatchString(reason) {
		m.reasons[reason] = true
	}
	if !m.reasons[reason] {
		reason = otherReason
	}
	m.decodeErrors.WithLabelValues(reason).Inc()
}

// ConnectionOpened counts a new connection of the kind "spark" or "internal".
func (m *Metrics) ConnectionOpened(kind string) { m.connections.WithLabelValues(kind).Inc() }

// ConnectionClosed undoes ConnectionOpened.
func (m *Metrics) ConnectionClosed(kind string) { m.connections.WithLabelValues(kind).Dec() }

// LeaderChanged counts the new entries of the replicated leader history and returns the total. Every scrape calls it;
// calling it after each election too keeps the count right if scrapes are rarer than the history is long.
func (m *Metrics) LeaderChanged() uint64 {
	history := m.backend.view().LeaderHistory()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range history {
		// A restarted follower replays elections from before its start, which do not count.
		if r.Term > m.lastTerm && r.AtMillis >= m.backend.cfg.Static.StartedMillis {
			m.leaderChanges++
		}
		m.lastTerm = max(m.lastTerm, r.Term)
	}
	return m.leaderChanges
}

// Describe implements prometheus.Collector. It sends nothing, which makes the collector unchecked.
func (m *Metrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m *Metrics) Collect(ch chan<- prometheus.Metric) {
	reading := m.backend.reading()
	st := m.backend.statusWithoutAttention(reading)
	gauge := gauges(ch).plain
	labeled := gauges(ch).labeled

	labeled("info", "Identity of this master; always 1.", 1, prometheus.Labels{
		"version": st.Version, "node_id": st.NodeID, "address": st.Address, "cluster_id": st.ClusterID,
	})
	for _, role := range []string{adminapi.RoleLeader, adminapi.RoleFollower, adminapi.RoleCandidate} {
		labeled("role", "1 for the current Raft role, else 0.", oneIf(st.Role == role), prometheus.Labels{"role": role})
	}
	gauge("alive", "1 while this master is the leader and holds a valid lease.", oneIf(st.Serving()))
	gauge("ready", "1 while /readyz returns 200.", oneIf(adminapi.HealthOf(st).Ready))
	gauge("alarms", "Active alarms; raftctl status lists them.", float64(len(st.Alarms)))
	differing := 0
	for _, a := range st.Alarms {
		if a.Code == adminapi.AlarmSettingsDiffer {
			differing++
		}
	}
	gauge("differing_settings", "Settings whose values differ between the masters.", float64(differing))
	gauge("term", "Current Raft term.", float64(st.Term))
	ch <- prometheus.MustNewConstMetric(
		prometheus.NewDesc("leader_changes_total", "Leaders elected since this process started.", nil, nil),
		prometheus.CounterValue, float64(m.LeaderChanged()))

	gauge("commit_index", "Index of the last log entry known to be committed.",
		knownIf(st.CommitIndex > 0, float64(st.CommitIndex)))
	gauge("applied_index", "Index of the last applied log entry.", float64(st.AppliedIndex))
	gauge("replaying", "1 while this master replays its log, restores a snapshot, or catches up after a start.",
		oneIf(st.Replaying))
	gauge("last_log_index", "Index of the last log entry on disk.", float64(st.LastLogIndex))
	gauge("log_bytes", "Size of the Raft log on disk.", known(st.LogBytes))
	gauge("log_entries", "Entries in the Raft log.", knownIf(st.LogBytes != adminapi.Unknown, float64(st.LogEntries)))
	gauge("log_uncovered_bytes", "Size of the log entries after the last snapshot.", float64(st.UncoveredBytes))
	gauge("snapshot_bytes", "Size of the Raft snapshots on disk.", known(st.SnapshotBytes))
	gauge("disk_free_bytes", "Free space on the file system of the data directory.", known(st.DiskFreeBytes))

	collectState(ch, m.backend.view(), st, m.backend.cfg.Scheduling.MaxDrivers)
	collectSharing(ch, reading.forecast(), st.StateKnown())
	collectQuorum(ch, st)
	awaited := 0
	if st.Takeover != nil {
		awaited = len(st.Takeover.Awaited)
	}
	gauge("takeover_awaited_peers", "Workers and applications yet to respond to the new leader.", float64(awaited))
}

// collectState sends the metrics of the replicated state.
func collectState(ch gauges, view fsm.View, st adminapi.Status, maxDrivers int) {
	totals := view.Totals()
	gauge := ch.plain
	// A value that this master does not know is NaN: a zero would be wrong, and a missing series ends alerts.
	ofState := func(value float64) float64 { return knownIf(st.StateKnown(), value) }
	byState := func(name, help string, counts map[string]int) {
		for state, n := range counts {
			ch.labeled(name, help, ofState(float64(n)), prometheus.Labels{"state": state})
		}
	}

	byState("workers", "Registered workers.", st.Counts.WorkersByState)
	gauge("workers_busy", "ALIVE workers that have an executor or a driver.", ofState(float64(totals.WorkersBusy)))
	byState("apps", "Applications.", st.Counts.AppsByState)
	byState("drivers", "Cluster-mode drivers.", st.Counts.DriversByState)
	byState("executors", "Executors that hold resources on a worker.", map[string]int{
		"LAUNCHING": totals.ExecutorsLaunching, "RUNNING": totals.ExecutorsRunning,
		"DECOMMISSIONED": totals.ExecutorsDecommissioned, adminapi.ExecutorParked: totals.ExecutorsParked,
	})
	budget := view.LargestBudget()
	gauge("state_bytes", "Memory that workers, applications, executors, drivers and their history are charged.",
		ofState(float64(budget.Used)))
	gauge("state_limit_bytes", "The memory budget, "+fsm.BudgetSetting+" of the leader.",
		ofState(float64(budget.Limit)))
	gauge("state_quota_used_ratio", "Part of its quota of the budget that the largest address holds.",
		ofState(float64(budget.Held)/float64(max(budget.Quota(), 1))))
	gauge("cores", "Cores of ALIVE workers.", ofState(float64(totals.Cores)))
	gauge("cores_used", "Cores in use on ALIVE workers.", ofState(float64(totals.CoresUsed)))
	gauge("cores_overcommitted", "Cores that are booked on ALIVE workers beyond those that they have.",
		ofState(float64(totals.CoresOvercommitted)))
	gauge("memory_bytes", "Memory of ALIVE workers.", ofState(float64(totals.MemoryMB)*(1<<20)))
	gauge("memory_used_bytes", "Memory in use on ALIVE workers.", ofState(float64(totals.MemoryUsedMB)*(1<<20)))
	var cores, memoryMB float64
	view.UnmetDemand(maxDrivers, st.NowMillis, func(s fsm.WaitingGroup) {
		cores += float64(s.Cores)
		memoryMB += float64(s.Processes) * float64(s.MemoryMB)
	})
	gauge("unmet_cores", "Cores that applications and drivers are waiting for.", ofState(cores))
	gauge("unmet_memory_bytes", "Memory that applications and drivers are waiting for.", ofState(memoryMB*(1<<20)))
}

// collectQuorum sends the metrics of the quorum and of each other master.
func collectQuorum(ch gauges, st adminapi.Status) {
	ch.plain("quorum_voters", "Voters in the cluster.", float64(st.Quorum.Voters))
	ch.plain("quorum_reachable_voters", "Reachable voters, including this master.", float64(st.Quorum.Reachable))
	ch.plain("quorum_tolerance", "Further voters that may fail; negative without a quorum.",
		float64(st.Quorum.Tolerance))
	peers := make(map[string]adminapi.Peer)
	for _, p := range st.Quorum.Peers {
		if !p.Self && !peers[p.Address].Member { // another master may have taken a member's address
			peers[p.Address] = p
		}
	}
	for address, p := range peers {
		peer := prometheus.Labels{"peer": address}
		if p.LastContactMillis == adminapi.Unknown {
			p.LastContactMillis = st.NowMillis - st.StartedMillis
		}
		ch.labeled("peer_last_contact_seconds", "Time since a peer last responded, or since the start if it never has.",
			float64(p.LastContactMillis)/1000, peer)
		ch.labeled("peer_lag_entries", "Log entries that a peer lags by; only the leader knows it.", known(p.Lag), peer)
		ch.labeled("peer_in_sync", "1 while a peer is known to be able to commit the next entry.",
			oneIf(p.Member && p.InSync()), peer)
	}
}

// gauges sends constant gauges to a collector's channel.
type gauges chan<- prometheus.Metric

func (ch gauges) plain(name, help string, value float64) { ch.labeled(name, help, value, nil) }

func (ch gauges) labeled(name, help string, value float64, labels prometheus.Labels) {
	ch <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, nil, labels), prometheus.GaugeValue, value)
}

// knownIf returns value if it is known, and otherwise NaN.
func knownIf(isKnown bool, value float64) float64 {
	if !isKnown {
		return math.NaN()
	}
	return value
}

// known converts a value that may be adminapi.Unknown.
func known(value int64) float64 { return knownIf(value != adminapi.Unknown, float64(value)) }

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
