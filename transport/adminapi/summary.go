package adminapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Values of Summary.Level.
const (
	LevelOK   = "ok"
	LevelWarn = "warn" // the cluster schedules work, but needs an operator
	LevelBad  = "bad"  // nothing new starts
)

// The condition of a master that waits for the others of a new cluster, and the operator's next step.
const (
	NotFormed       = "the cluster has not formed yet"
	NotFormedAdvice = "if this cluster has run before, check the mounts and --data-dir before you start another " +
		"master, because empty masters form a new cluster, which kills running jobs unless all have --await-restore; " +
		"if it is new, start every master with the same --cluster and open the cluster port (7077 by default) " +
		"between them; each master's log names those that it waits for"
)

// OtherClusterAdvice is the next step when masters have the data of different clusters. Even a majority may be the
// empty cluster that masters have formed without their volumes.
const OtherClusterAdvice = "check the mounts and --data-dir of all masters, and start any stopped one on its data; " +
	"replace no master until you know which cluster's data is current: " +
	"see docs/operations/backup.md#which-copy-is-current"

// The condition of a cluster of two masters, whose majority is two, and the operator's next step.
const (
	TwoMasters       = "with two masters, both are needed: if one is down, nothing new starts and workers can exit"
	TwoMastersAdvice = "add a third master with raftctl peers add: " +
		"see docs/operations/membership.md#grow-from-two-masters-to-three"
)

// stopped is the text of a Summary while no leader can commit.
const stopped = "running jobs continue, nothing new starts"

// quickSyncMillis is the longest sync with which no single fault stops writes for more than 2 s.
const quickSyncMillis = 30

// Summary is the health of the whole cluster in one line, as one master sees it.
type Summary struct {
	Level string `json:"level"`
	// Verdict is one or two words, such as "Healthy", "At risk" or "No leader". Text gives the reason.
	Verdict string `json:"verdict"`
	Text    string `json:"text"`
	// Next is the operator's next step, unless Text includes it.
	Next string `json:"next"`
}

// String returns the verdict and its reason.
func (s Summary) String() string { return s.Verdict + ": " + s.Text }

// WithWorkers adds an outage, which may be nil, to a Summary of the masters. A fault of the masters comes first.
func (s Summary) WithWorkers(outage *WorkerOutage) Summary {
	if outage == nil || s.Level == LevelBad {
		return s
	}
	workers := outage.summary()
	if s.Level == LevelOK {
		workers.Text += "; " + s.Text
		if s.Next != "" {
			workers.Next += "; " + s.Next
		}
		return workers
	}
	s.Level = workers.Level
	s.Text = strings.TrimSuffix(s.Text, ".") + "; " + workers.Text
	return s
}

func (o *WorkerOutage) summary() Summary {
	const restart = "find out why they were lost (raftctl workers --state dead), and start them again"
	none := func(reason, next string) Summary {
		return Summary{LevelBad, "No workers", reason + ", so no job can start", next}
	}
	switch {
	case o.Usable > 0:
		return Summary{LevelWarn, "Degraded", fmt.Sprintf("%d of %d workers are dead", o.Dead, o.Total), restart}
	case o.Total == 0:
		return none("no worker is running", "start a worker")
	case o.Dead < o.Total:
		return Summary{LevelBad, "No workers", "every worker is dead, drained or faulty", "see raftctl workers"}
	case o.Dead == 1:
		return none("the only worker is dead", "start it again")
	}
	return none(fmt.Sprintf("all %d workers are dead", o.Dead), restart)
}

// Summarize returns the most serious condition of the masters in a master's status.
func Summarize(st Status) Summary {
	q := st.Quorum
	down, problems := voterProblems(q)
	switch {
	case st.ClusterID == "":
		return Summary{LevelBad, "No leader", NotFormed, NotFormedAdvice}
	case st.Fenced || st.AlarmText(AlarmRemoved) != "":
		return Summary{LevelBad, "Not a member", notReady(st), "use another master"}
	case st.Serving() && st.Stalled:
		return Summary{LevelBad, "Stalled", stopped, st.StalledReason()}
	}
	if next := adviceWithoutLeader(st, down); next != "" {
		return Summary{LevelBad, "No leader", stopped, next}
	}
	if len(problems) > 0 {
		s := Summary{LevelWarn, "At risk", strings.Join(problems, "; "), "check the disks and network of the masters"}
		if len(down) > 0 {
			s.Next = "start " + strings.Join(down, ", ") + "; if its data is lost for good, see raftctl peers --help"
		}
		if slices.ContainsFunc(q.Peers, q.lostData) {
			s.Next = cmp.Or(st.AlarmText(AlarmPeerNoData),
				"check the mount and --data-dir of that master, then follow the alarms of raftctl health")
		}
		if st.AlarmText(AlarmPeerOtherCluster) != "" {
			s.Next = OtherClusterAdvice
		}
		if q.Tolerance > 0 {
			s.Verdict = "Degraded"
		} else if len(down) == 0 && slowestVoter(q).SlowDisk {
			s.Text += "; that is too slow for a timely failover"
		} else {
			s.Text += "; one more failure stops scheduling"
		}
		return s
	}
	if i := slices.IndexFunc(st.Alarms, func(a Alarm) bool { return !a.Advisory() }); i >= 0 {
		return Summary{LevelWarn, "Alarm", st.Alarms[i].Text, ""}
	}
	if q.Voters == 1 {
		return Summary{LevelOK, "Healthy", "one master, without a standby", ""}
	}
	text := fmt.Sprintf("%d masters are in sync, and %d may fail", q.Voters, q.Tolerance)
	var next string
	if q.Voters == 2 {
		text = "2 masters are in sync, but both are needed"
		next = TwoMastersAdvice
	}
	if p := slowestVoter(q); p.SyncMillis > quickSyncMillis {
		text += "; a failover may take more than 2 s, because " + p.syncText()
	}
	return Summary{LevelOK, "Healthy", text, next}
}

// syncText states how long a sync of the peer's disk takes.
func (p Peer) syncText() string {
	return fmt.Sprintf("%s takes %d ms per disk sync", p.Address, p.SyncMillis)
}

// slowestVoter returns the voter with the slowest disk.
func slowestVoter(q Quorum) (slowest Peer) {
	for _, p := range q.Peers {
		if p.Voter && p.SyncMillis > slowest.SyncMillis {
			slowest = p
		}
	}
	return slowest
}

// adviceWithoutLeader returns the operator's next step if no master serves, or else "".
func adviceWithoutLeader(st Status, down []string) string {
	if st.Serving() {
		return ""
	}
	q := st.Quorum
	otherLeads := q.OtherLeads()
	unwritable := unwritableVoters(q)
	writable := q.Reachable - len(unwritable)
	held := cmp.Or(st.AlarmText(AlarmAwaitingRestore), st.AlarmText(AlarmHandedOver))
	recovery := st.RecoveryAdvice()
	switch {
	case !otherLeads && recovery != "":
		return recovery
	case !otherLeads && q.Reachable < q.Needed:
		return fmt.Sprintf("start or reconnect %d of %s; if they are lost for good, see raftctl recover --help",
			q.Needed-q.Reachable, strings.Join(down, ", "))
	case !otherLeads && writable < q.Needed:
		return fmt.Sprintf("free space or repair the disk on %d of %s; an election needs %d masters that can write",
			q.Needed-writable, strings.Join(unwritable, ", "), q.Needed)
	case !otherLeads && st.CannotServe() != "":
		return st.CannotServe()
	case held != "":
		return held
	case !otherLeads:
		return "wait for the election; if it takes more than a few seconds, check the masters' disks and network"
	}
	return ""
}

// OtherLeads reports whether the responding master reaches a leader other than itself.
func (q Quorum) OtherLeads() bool {
	return slices.ContainsFunc(q.Peers, func(p Peer) bool { return p.Role == RoleLeader && p.Reachable && !p.Self })
}

// unwritableVoters returns the addresses of the reachable voters that cannot write their log.
func unwritableVoters(q Quorum) (addresses []string) {
	for _, p := range q.Peers {
		if p.Voter && p.Reachable && p.Unwritable {
			addresses = append(addresses, p.Address)
		}
	}
	return addresses
}

// RecoveryAdvice returns the next step for a cluster without a leader if masters run on the data directories of another
// cluster or on replaced ones, or so many without their data that the rest are no majority. Otherwise it returns "".
func (s Status) RecoveryAdvice() string {
	if s.AlarmText(AlarmPeerOtherCluster) != "" {
		return OtherClusterAdvice
	}
	q := s.Quorum
	var lost, down []string
	for _, p := range q.Peers {
		switch {
		case q.lostData(p):
			lost = append(lost, p.Address)
		case p.Voter && !p.Reachable:
			down = append(down, p.Address)
		}
	}
	if replaced := q.replaced(); len(replaced) > 0 {
		advice := fmt.Sprintf("the data directory of %s was replaced by a newer one; before any raftctl recover, "+
			"look for a newer directory on every master, also beneath the mount point, and start all masters on "+
			"their newest", strings.Join(replaced, ", "))
		if len(down) > 0 {
			advice += ", including " + strings.Join(down, ", ") + ", which cannot be reached"
		}
		return advice
	}
	if len(lost) == 0 || q.Voters-len(lost) >= q.Needed {
		return ""
	}
	return fmt.Sprintf("the data of %s is missing, so no leader can be elected; check the mounts and --data-dir, and "+
		"if it is lost for good, see raftctl recover --help", strings.Join(lost, ", "))
}

// replaced returns the addresses of the masters that run on a replaced data directory.
func (q Quorum) replaced() (addresses []string) {
	for _, p := range q.Peers {
		if p.Replaced {
			addresses = append(addresses, p.Address)
		}
	}
	return addresses
}

// lostData reports whether p is a voter at whose address a master with another data directory runs.
func (q Quorum) lostData(p Peer) bool {
	successor := func(other Peer) bool { return other.Address == p.Address && other.Reachable && !other.Member }
	return p.Voter && !p.Reachable && slices.ContainsFunc(q.Peers, successor)
}

// voterProblems returns the addresses of the unreachable voters, and a phrase for each voter that does not count toward
// the tolerance.
func voterProblems(q Quorum) (down, problems []string) {
	for _, p := range q.Peers {
		if !p.Voter {
			continue
		}
		switch {
		case slices.Contains(q.replaced(), p.Address):
			down = append(down, p.Address)
			problems = append(problems, p.Address+" runs on a replaced data directory")
		case q.lostData(p):
			down = append(down, p.Address)
			problems = append(problems, p.Address+" has lost its data or its mount")
		case !p.Reachable:
			down = append(down, p.Address)
			problems = append(problems, p.Address+" is down")
		case p.Unwritable:
			problems = append(problems, p.Address+" cannot write its log")
		case p.SlowDisk:
			problems = append(problems, p.syncText())
		case p.OutOfSync != "":
			problems = append(problems, p.Address+" is not in sync")
		case p.PartitionedFrom != "":
			problems = append(problems, p.Address+" has no link to "+p.PartitionedFrom)
		}
	}
	return down, problems
}
