package masterui

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/transport/adminapi"
)

// Text that peers control must never become markup or a script URL.
func TestPageEscapesUntrustedText(t *testing.T) {
	const evil = `<script>alert(1)</script><img src=x onerror="alert(2)">'"&`
	st := leaderStatus()
	st.Version, st.Alarms, st.NodeID = evil, []adminapi.Alarm{{Text: evil}}, evil
	st.LeaderChanges = []adminapi.LeaderChange{{Term: 1, Address: evil, Reason: evil}}
	st.Quorum.Peers[1].WebURL, st.Quorum.Peers[1].Problem = "javascript:alert(3)", evil
	st.Takeover = &adminapi.Takeover{Awaited: []adminapi.Awaited{{Kind: evil, ID: evil, Address: evil}}}
	st.Counts.AppsByState = map[string]int{evil: 1}
	st.Counts.Executors = 1
	f := newFixture(st)
	f.opts.Title, f.opts.Details = evil, &fakeDetails{why: map[string]adminapi.WhyWaiting{evil: {Text: evil}}}
	f.state.cluster = adminapi.Cluster{
		Workers: []adminapi.Worker{{
			ID: evil, Host: evil, State: adminapi.StateAlive, WebURL: "javascript:alert(4)", Note: evil,
			SparkVersion: evil, Resources: []adminapi.Resource{{Name: evil}},
		}},
		Apps: []adminapi.App{{
			ID: evil, Name: evil, User: evil, SharingUser: evil, State: evil, Active: true,
			UIURL: "javascript:alert(5)",
		},
			{ID: evil, Name: evil, State: evil, EndReason: evil}},
	}
	f.state.executors = []adminapi.Executor{{AppID: evil, WorkerID: evil, State: evil}}
	f.events.add(adminapi.Event{Kind: evil, Subject: evil, Message: evil, Reason: evil})
	body := f.get("/").Body.String()
	for _, bad := range []string{"<script>", "<img", "javascript:"} {
		assert.NotContains(t, body, bad)
	}
	mustContain(t, body, "&lt;script&gt;alert(1)&lt;/script&gt;")
}
