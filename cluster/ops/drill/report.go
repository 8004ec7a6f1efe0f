package drill

import "slices"

// Outcomes of rounds and reports.
const (
	Passed      = "passed"
	Interrupted = "interrupted" // the caller canceled the drill; the fault was removed
	Refused     = "refused"     // the preflight or a master refused; no fault was injected
	Incomplete  = "incomplete"  // something did not recover, or could not be measured, within Config.Limit
	NoLeader    = "no-leader"   // there was no leader within Config.Limit
	Damage      = "damage"      // the state changed unexpectedly, or two masters led at once
)

// worse returns the more severe of two outcomes.
func worse(a, b string) string {
	severity := []string{Passed, Interrupted, Refused, Incomplete, NoLeader, Damage}
	return severity[max(slices.Index(severity, a), slices.Index(severity, b))]
}

// Report is the result of a drill.
type Report struct {
	Drill         string        `json:"drill"`
	Kind          string        `json:"kind"`
	By            string        `json:"by"`
	ClusterID     string        `json:"cluster_id"`
	StartedMillis int64         `json:"started_millis"`
	EndedMillis   int64         `json:"ended_millis"`
	Random        bool          `json:"random"`
	Seed          uint64        `json:"seed"`
	Preflight     []Check       `json:"preflight"`
	Plan          []string      `json:"plan"`
	DryRun        bool          `json:"dry_run"`
	Rounds        []Round       `json:"rounds"`
	Percentiles   []Percentiles `json:"percentiles"`
	// Skipped lists the kinds that All leaves out because the masters cannot perform them, as "KIND: REASON".
	Skipped []string `json:"skipped"`
	// Problems lists the failures that belong to no round.
	Problems []string `json:"problems"`
	Outcome  string   `json:"outcome"`
}

// Check is the result of one preflight check.
type Check struct {
	Name   string `json:"name"`
	OK     bool   `json:"ok"`
	Detail string `json:"detail"`
}

// Round records one fault and the recovery from it.
type Round struct {
	Number int    `json:"number"`
	Kind   string `json:"kind"`
	// Target is the master that had the fault, and Fault describes it.
	Target Master `json:"target"`
	Fault  string `json:"fault"`
	// Leader and Term are from before the fault, NewLeader and NewTerm from the end of the round.
	Leader        Master          `json:"leader"`
	Term          uint64          `json:"term"`
	NewLeader     Master          `json:"new_leader"`
	NewTerm       uint64          `json:"new_term"`
	StartedMillis int64           `json:"started_millis"`
	Steps         Steps           `json:"steps_millis"`
	Timeline      []TimelineEntry `json:"timeline"`
	Restarted     []Restarted     `json:"restarted"`
	TestApps      []string        `json:"test_apps"`
	Before        Summary         `json:"before"`
	After         Summary         `json:"after"`
	Differences   []Difference    `json:"differences"`
	// Compared is true if both states and the whole log between them were available.
	Compared bool `json:"compared"`
	// ReplicasEqual reports whether all masters had the same digest afterwards. It is nil if they were never observed
	// at the same index.
	ReplicasEqual *bool    `json:"replicas_equal"`
	Problems      []string `json:"problems"`
	Notes         []string `json:"notes"`
	// Advice lists the next steps for Problems.
	Advice []string `json:"advice"`
	// SideEffects lists harmless changes that the drill leaves behind.
	SideEffects []string `json:"side_effects"`
	Outcome     string   `json:"outcome"`
}

// Damages returns the number of unexplained differences.
func (r *Round) Damages() int {
	n := 0
	for _, d := range r.Differences {
		if !d.Explained {
			n++
		}
	}
	return n
}

// Steps holds the milestones of a round, in milliseconds since the fault began. A field is nil if the milestone was not
// reached or does not apply.
type Steps struct {
	// LeaderGone is when another master first noticed the loss of the leader.
	LeaderGone    *int64 `json:"leader_gone"`
	LeaderElected *int64 `json:"leader_elected"`
	// LeaderAlive is when the new leader was ALIVE and held a lease.
	LeaderAlive       *int64 `json:"leader_alive"`
	FirstRegistration *int64 `json:"first_registration"`
	// WorkersAttached is when the last worker responded to the new leader. DriversAttached is the same for applications
	// and cluster-mode drivers.
	WorkersAttached *int64 `json:"workers_attached"`
	DriversAttached *int64 `json:"drivers_attached"`
	FaultEnded      *int64 `json:"fault_ended"`
	// TargetBack is when the target was ready again and had caught up with the log.
	TargetBack *int64 `json:"target_back"`
	// Total is the last of the milestones; it excludes the state comparison.
	Total *int64 `json:"total"`
}

// Step is one field of Steps under its JSON name.
type Step struct {
	Name   string
	Millis *int64
}

// List returns all steps in their usual order.
func (s *Steps) List() []Step {
	return []Step{
		{"leader_gone", s.LeaderGone},
		{"leader_elected", s.LeaderElected},
		{"leader_alive", s.LeaderAlive},
		{"first_registration", s.FirstRegistration},
		{"workers_attached", s.WorkersAttached},
		{"drivers_attached", s.DriversAttached},
		{"fault_ended", s.FaultEnded},
		{"target_back", s.TargetBack},
		{"total", s.Total},
	}
}

// Get returns the step with the given JSON name, or nil.
func (s *Steps) Get(name string) *int64 {
	for _, step := range s.List() {
		if step.Name == name {
			return step.Millis
		}
	}
	return nil
}

// Master identifies a member of the cluster.
type Master struct {
	NodeID  string `json:"node_id"`
	Address string `json:"address"`
	WebURL  string `json:"web_url"`
}

// TimelineEntry is one observation during a round.
type TimelineEntry struct {
	AtMillis int64  `json:"at_millis"`
	Master   string `json:"master"`
	Event    string `json:"event"`
}

// Restarted holds the timings of one master in a rolling restart.
type Restarted struct {
	Master Master `json:"master"`
	// TransferMillis is the duration of the leadership transfer, or nil for a standby.
	TransferMillis *int64 `json:"transfer_millis"`
	// BackMillis is the time from the restart request until the new process had caught up, or nil on timeout.
	BackMillis *int64 `json:"back_millis"`
}

// Summary identifies one of the two compared states.
type Summary struct {
	Node      string `json:"node"`
	Index     uint64 `json:"index"`
	Digest    string `json:"digest"`
	Workers   int    `json:"workers"`
	Apps      int    `json:"apps"`
	Executors int    `json:"executors"`
	Drivers   int    `json:"drivers"`
}

// Difference is one change between the states before and after a fault.
type Difference struct {
	// Kind is worker, application, executor, driver, queue, counter or state. Subject is the ID.
	Kind    string `json:"kind"`
	Subject string `json:"subject"`
	Change  string `json:"change"`
	Before  string `json:"before"`
	After   string `json:"after"`
	// Explained is true if the log accounts for the change. An unexplained difference is damage.
	Explained bool   `json:"explained"`
	Why       string `json:"why"`
	// Index is the related log entry, or 0.
	Index uint64 `json:"index"`
}

// Percentiles summarizes one step over the rounds of one kind, in milliseconds.
type Percentiles struct {
	Kind   string `json:"kind"`
	Step   string `json:"step"`
	Count  int    `json:"count"`
	Min    int64  `json:"min_millis"`
	Median int64  `json:"median_millis"`
	P95    int64  `json:"p95_millis"`
	Max    int64  `json:"max_millis"`
}

// percentiles summarizes rounds by kind and step, using the nearest-rank method.
func percentiles(rounds []Round) []Percentiles {
	out := []Percentiles{}
	for _, kind := range Kinds() {
		for _, step := range new(Steps).List() {
			var values []int64
			for _, r := range rounds {
				if v := r.Steps.Get(step.Name); v != nil && r.Kind == kind {
					values = append(values, *v)
				}
			}
			if n := len(values); n > 0 {
				slices.Sort(values)
				rank := func(percent int) int64 { return values[(n*percent+99)/100-1] }
				out = append(out, Percentiles{kind, step.Name, n, values[0], rank(50), rank(95), rank(100)})
			}
		}
	}
	return out
}
