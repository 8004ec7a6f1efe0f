package node

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/wait"
)

// saveContactInterval bounds the error of a Vacancy after all masters have crashed.
const saveContactInterval = time.Second

// Vacancy describes the time without a leader that an election has ended.
type Vacancy struct {
	// Duration is 0 if no master remembers an earlier leader.
	Duration time.Duration
	// AllDown is set if no master was running for most of that time.
	AllDown bool
	// Witness is the address of the master that saw most, and Absent holds those of the voters that it did not hear.
	Witness string
	Absent  []string
	// Closed is set if the ports of all of them were closed, which shows that they were down and not just cut off.
	Closed bool
	// QuorumLost is set if the remaining voters were no majority.
	QuorumLost bool
}

// vacancies measures how long the cluster has no leader. The winner of an election may just have started, so every
// master keeps its own account and sends it with its reports.
type vacancies struct {
	*env
	cluster    *clusterState
	store      *raftstore.Store
	leaseValid func() bool

	mu sync.Mutex
	// A follower hears a new leader before that has asked for the accounts, so it also keeps the previous one.
	latest, previous leaderContact
	observedAt       time.Time
	resumedAt        time.Time // the end of the last pause of this process
}

// leaderContact is this node's last contact with the leader of a term, and what it has seen since.
type leaderContact struct {
	term    uint64 // 0 if the contact was that of an earlier process
	at      time.Time
	leading bool
	watched time.Duration            // without a leader, and excluding pauses of this process
	silent  map[string]time.Duration // the part of watched in which a voter was not heard, by address
	closed  map[string]bool          // the voters whose port was found closed
	// quorumLoss holds the voters whose ports were closed at the same time, and without which there was no majority.
	quorumLoss []string
}

// run keeps the last contact on disk for the next process.
func (v *vacancies) run() {
	var saved time.Time
	for running := true; running; {
		running = wait.Sleep(v.ctx, saveContactInterval)
		v.mu.Lock()
		at := v.latest.at
		v.mu.Unlock()
		if at.Equal(saved) {
			continue
		}
		saved = at
		if err := v.store.SetLastLeader(at); err != nil { // the disk monitor reports faults of the disk
			v.log.Debug("failed to save the last contact with a leader", "error", err)
		}
	}
}

// contact returns this node's contact with a leader, if it has one now.
func (v *vacancies) contact(now time.Time) (leaderContact, bool) {
	r := v.cluster.raft()
	term := r.CurrentTerm()
	if v.leaseValid() {
		return leaderContact{term: term, at: now, leading: true}, true
	}
	_, leader := r.LeaderWithID()
	following := leader != "" && r.State() == raft.Follower
	at := r.LastContact()
	return leaderContact{term: term, at: at}, following && r.CurrentTerm() == term
}

// observe takes a reading. It does not block.
func (v *vacancies) observe() {
	now := time.Now()
	contact, hasLeader := v.contact(now)
	voters := v.cluster.members().voters().without(v.nodeID)
	peers := make(map[string]peer)
	for _, s := range voters {
		address := v.cluster.addressOf(s)
		peers[address] = v.cluster.peers.get(address)
	}

	v.mu.Lock()
	defer v.mu.Unlock()
	elapsed := max(0, now.Sub(v.observedAt))
	paused := !v.observedAt.IsZero() && elapsed > syncWindow
	if paused {
		v.resumedAt = now
	}
	if paused || v.observedAt.IsZero() {
		elapsed = 0
	}
	v.observedAt = now
	if !hasLeader {
		v.latest.watch(elapsed, peers)
		return
	}
	if contact.term != v.latest.term {
		v.previous = v.latest
	} else if contact.at.Before(v.resumedAt.Add(v.cfg.FailoverTimeout)) {
		return // the heartbeat may have waited in a buffer for the whole pause
	}
	v.latest = contact
}

func (c *leaderContact) watch(elapsed time.Duration, voters map[string]peer) {
	if c.silent == nil {
		c.silent = make(map[string]time.Duration)
		c.closed = make(map[string]bool)
	}
	c.watched += elapsed
	var down []string
	for address, p := range voters {
		if !p.reportIsRecent() {
			c.silent[address] += elapsed
		}
		if !p.closedSince.IsZero() {
			c.closed[address] = true
			down = append(down, address)
		}
	}
	if total := len(voters) + 1; total-len(down) <= total/2 {
		c.quorumLoss = down
	}
}

// accounts returns the value of raftnet.Report.Contacts.
func (v *vacancies) accounts() []raftnet.Contact {
	v.mu.Lock()
	defer v.mu.Unlock()
	var accounts []raftnet.Contact
	for _, c := range []leaderContact{v.latest, v.previous} {
		if c.at.IsZero() {
			continue
		}
		account := raftnet.Contact{Term: c.term, Age: time.Since(c.at), Leading: c.leading, Watched: c.watched}
		for address, silent := range c.silent {
			// A short outage is mostly the election that follows it.
			if silent > c.watched/4 || slices.Contains(c.quorumLoss, address) {
				account.Absent = append(account.Absent, address)
				account.CutOff = account.CutOff || !c.closed[address]
			}
		}
		slices.Sort(account.Absent)
		accounts = append(accounts, account)
	}
	return accounts
}

// masterAccount is what one master knows about a vacancy.
type masterAccount struct {
	master string
	raftnet.Contact
}

// Vacancy describes the time before this node was elected in the given term. Call it from Hooks.Elected.
func (n *Node) Vacancy(term uint64) Vacancy {
	var accounts []masterAccount
	add := func(master string, contacts []raftnet.Contact, age time.Duration) {
		if i := slices.IndexFunc(contacts, func(c raftnet.Contact) bool { return c.Term < term }); i >= 0 {
			a := masterAccount{master, contacts[i]}
			a.Age += age
			accounts = append(accounts, a)
		}
	}
	add(n.cfg.Self, n.vacancies.accounts(), 0)
	for _, p := range n.peers.list() {
		if p.reportIsRecent() {
			add(p.addr, p.report.Contacts, time.Since(p.heardAt))
		}
	}
	return combineAccounts(accounts, len(n.members().voters()))
}

// combineAccounts takes the duration from the most recent contact, and the cause from the witness.
func combineAccounts(accounts []masterAccount, voters int) Vacancy {
	if len(accounts) == 0 {
		return Vacancy{}
	}
	// A leader knows when its lease ended. Its followers may have received delayed heartbeats long after that.
	var ended []uint64
	for _, a := range accounts {
		if a.Leading && a.Watched > 0 {
			ended = append(ended, a.Term)
		}
	}
	var ages []time.Duration
	for _, a := range accounts {
		if a.Leading || !slices.Contains(ended, a.Term) {
			ages = append(ages, a.Age)
		}
	}
	v := Vacancy{Duration: max(0, slices.Min(ages))}
	witness := chooseWitness(accounts, v.Duration, voters)
	v.Witness = witness.master
	restarted := !slices.ContainsFunc(accounts, func(a masterAccount) bool { return a.Term != 0 })
	v.AllDown = restarted && witness.Watched < v.Duration/2
	if !v.AllDown {
		v.Absent = witness.Absent
		v.Closed = !witness.CutOff
		v.QuorumLost = witness.missedMajority(voters)
	}
	return v
}

// chooseWitness returns the account of the master that watched a vacancy longest. Reports differ in age by up to
// pingInterval, which is much of a short vacancy, so a master that found the ports of a majority closed comes first.
func chooseWitness(accounts []masterAccount, vacancy time.Duration, voters int) masterAccount {
	accounts = slices.DeleteFunc(slices.Clone(accounts), func(a masterAccount) bool {
		return a.Watched > vacancy+syncWindow // it was cut off earlier, and has watched something else
	})
	conclusive := slices.DeleteFunc(slices.Clone(accounts), func(a masterAccount) bool {
		return a.CutOff || !a.missedMajority(voters)
	})
	if len(conclusive) > 0 {
		accounts = conclusive
	}
	var witness masterAccount
	for _, a := range accounts {
		if a.Watched >= witness.Watched {
			witness = a
		}
	}
	return witness
}

// missedMajority reports whether the voters that the master heard were no majority.
func (a masterAccount) missedMajority(voters int) bool { return voters-len(a.Absent) <= voters/2 }
