package node

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"

	"raftmaster/transport/raftnet"
)

func TestCombineAccounts(t *testing.T) {
	const s = time.Second
	ab := []string{"a", "b"}
	for name, c := range map[string]struct {
		accounts []masterAccount
		want     Vacancy
	}{
		"first election": {},
		"the winner has just started": {
			[]masterAccount{
				{"a", raftnet.Contact{Age: 600 * s, Watched: s, Absent: []string{"b"}}},
				{"c", raftnet.Contact{Term: 3, Age: 42 * s, Watched: 41 * s, Absent: ab}},
			},
			Vacancy{Duration: 42 * s, Witness: "c", Absent: ab, Closed: true, QuorumLost: true},
		},
		"heartbeats arrive after a partition": {
			[]masterAccount{
				{"a", raftnet.Contact{Term: 3, Age: s}},
				{"c", raftnet.Contact{Term: 3, Age: 42 * s, Leading: true, Watched: 41 * s, Absent: ab, CutOff: true}},
			},
			Vacancy{Duration: 42 * s, Witness: "c", Absent: ab, QuorumLost: true},
		},
		"the old leader's report precedes its transfer": {
			[]masterAccount{
				{"a", raftnet.Contact{Term: 3, Age: s / 20}},
				{"c", raftnet.Contact{Term: 3, Age: s, Leading: true}},
			},
			Vacancy{Duration: s / 20, Witness: "c", Closed: true},
		},
		"one master was cut off long before": {
			[]masterAccount{
				{"a", raftnet.Contact{Term: 3, Age: s, Watched: s, Absent: ab[1:]}},
				{"c", raftnet.Contact{Term: 3, Age: 600 * s, Watched: 600 * s, Absent: ab, CutOff: true}},
			},
			Vacancy{Duration: s, Witness: "a", Absent: ab[1:], Closed: true},
		},
		"the survivor's report is older than the winner's start": {
			[]masterAccount{
				{"c", raftnet.Contact{Term: 3, Age: 3 * s, Leading: true, Watched: 3 * s / 2, Absent: ab}},
				{"a", raftnet.Contact{Age: 4 * s, Watched: 2 * s}},
			},
			Vacancy{Duration: 3 * s, Witness: "c", Absent: ab, Closed: true, QuorumLost: true},
		},
		"power failure": {
			[]masterAccount{
				{"a", raftnet.Contact{Age: 90 * s, Watched: 2 * s, Absent: ab[1:]}},
				{"b", raftnet.Contact{Age: 91 * s}},
			},
			Vacancy{Duration: 90 * s, Witness: "a", AllDown: true},
		},
	} {
		assert.Empty(t, cmp.Diff(c.want, combineAccounts(c.accounts, 3)), "%s (-want +got)", name)
	}
}

// The election after a short outage can take much longer than the outage.
func TestShortAbsenceCountsIfItCostsTheQuorum(t *testing.T) {
	up := peer{conn: &watchConn{}, report: &raftnet.Report{}, heardAt: time.Now().Add(time.Hour)}
	down := peer{closedSince: time.Now()}
	for name, c := range map[string]struct {
		steps []map[string]peer
		want  []string
	}{
		"two are down":          {[]map[string]peer{{"a": down, "b": down}}, []string{"a", "b"}},
		"one after the other":   {[]map[string]peer{{"a": down, "b": up}, {"a": up, "b": down}}, nil},
		"one is not dialed yet": {[]map[string]peer{{"a": down, "b": {}}}, nil},
		"two of five are down":  {[]map[string]peer{{"a": down, "b": down, "c": up, "d": up}}, nil},
		"two of four are down":  {[]map[string]peer{{"a": down, "b": down, "c": up}}, []string{"a", "b"}},
	} {
		v := vacancies{latest: leaderContact{term: 1, at: time.Now()}}
		for _, voters := range c.steps {
			v.latest.watch(assessInterval, voters)
		}
		v.latest.watch(3*time.Second, map[string]peer{"a": up, "b": up})
		assert.Empty(t, cmp.Diff(c.want, v.accounts()[0].Absent), "%s (-want +got)", name)
	}
}
