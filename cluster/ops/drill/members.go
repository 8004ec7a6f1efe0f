package drill

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

// ErrDisabled reports that a master runs without the drill API.
var ErrDisabled = errors.New("drills are disabled: start each master with --enable-drills")

// causes groups failed requests by the text of their errors, because masters usually refuse for the same reason.
type causes map[string]cause

type cause struct {
	err     error
	masters []string
}

// add records the error of a master, unless it is nil.
func (c causes) add(master string, err error) {
	if err != nil {
		text := err.Error()
		c[text] = cause{err, append(c[text].masters, master)}
	}
}

// err returns an error with one line for each cause, or nil if there is none.
func (c causes) err() error {
	var errs []error
	for _, text := range slices.Sorted(maps.Keys(c)) {
		errs = append(errs, fmt.Errorf("%s: %w", strings.Join(c[text].masters, ", "), c[text].err))
	}
	return errors.Join(errs...)
}

// list returns the lines of err.
func (c causes) list() []string {
	if err := c.err(); err != nil {
		return strings.Split(err.Error(), "\n")
	}
	return nil
}

// member is a voter and its latest responses.
type member struct {
	Master
	status   adminapi.Status
	drill    adminapi.DrillStatus
	err      error // from /v1/status
	drillErr error // from /v1/drill
}

func (m *member) fetchStatus(ctx context.Context, c Client, path string) {
	if m.WebURL == "" {
		m.err = errors.New("web UI address unknown")
		return
	}
	m.status, m.err = get[adminapi.Status](ctx, c, m.WebURL, path)
}

// clusterStatus is the status of all voters at one moment.
type clusterStatus struct {
	members []*member
	leader  *member // nil if no master holds a lease
}

// discover finds the voters through the endpoints and queries each of them at statusPath. The result is never nil.
func discover(ctx context.Context, c Client, endpoints []string, statusPath string) (*clusterStatus, error) {
	voters, err := findVoters(ctx, c, endpoints)
	if err != nil {
		return &clusterStatus{}, err
	}
	s := &clusterStatus{members: voters}
	results := make([]adminapi.Result[adminapi.Status], len(s.members))
	wait.Each(s.members, func(i int, m *member) {
		m.fetchStatus(ctx, c, statusPath)
		if m.err == nil {
			results[i].Value = m.status
			m.drill, m.drillErr = get[adminapi.DrillStatus](ctx, c, m.WebURL, "/v1/drill")
		}
		if adminapi.ErrorCode(m.drillErr) == adminapi.CodeUnknownRoute {
			m.drillErr = ErrDisabled
		}
	})
	if leader := adminapi.LeaderAmong(results); leader != nil {
		s.leader = s.find(leader.Value.NodeID)
	}
	return s, nil
}

// findVoters returns the voters according to the endpoint with the latest term, preferring the leader.
func findVoters(ctx context.Context, c Client, endpoints []string) ([]*member, error) {
	var seeds []*member
	for _, e := range endpoints {
		seeds = append(seeds, &member{Master: Master{WebURL: e}})
	}
	wait.Each(seeds, func(_ int, m *member) { m.fetchStatus(ctx, c, "/v1/status") })

	failed := causes{}
	var newest *adminapi.Status
	urls := map[string]string{} // by node ID; an endpoint that just responded is better than an advertised URL
	for _, m := range seeds {
		if m.err != nil {
			failed.add(m.WebURL, m.err)
			continue
		}
		st := &m.status
		if newest != nil && st.ClusterID != newest.ClusterID {
			return nil, fmt.Errorf("endpoints belong to different clusters: %s and %s", newest.ClusterID, st.ClusterID)
		}
		if newest == nil || supersedes(st, newest) {
			newest = st
		}
		urls[st.NodeID] = m.WebURL
	}
	if newest == nil {
		return nil, fmt.Errorf("no endpoint responded: %w", failed.err())
	}

	var voters []*member
	for _, p := range newest.Quorum.Peers {
		if !p.Voter {
			continue
		}
		m := Master{NodeID: p.NodeID, Address: p.Address, WebURL: p.WebURL}
		if url, ok := urls[p.NodeID]; ok {
			m.WebURL = url
		}
		voters = append(voters, &member{Master: m})
	}
	return voters, nil
}

// supersedes reports whether a knows the membership at least as well as b.
func supersedes(a, b *adminapi.Status) bool {
	if a.Term == b.Term {
		return a.Serving()
	}
	return a.Term > b.Term
}

// find returns the voter with the given address or node ID, or nil. "" and "leader" select the leader.
func (s *clusterStatus) find(name string) *member {
	if name == "" || name == "leader" {
		return s.leader
	}
	for _, m := range s.members {
		if m.Address == name || m.NodeID == name {
			return m
		}
	}
	return nil
}

func (s *clusterStatus) addresses() (out []string) {
	for _, m := range s.members {
		out = append(out, m.Address)
	}
	return out
}

// peerOf returns st's view of a peer. An unknown peer is unreachable.
func peerOf(st adminapi.Status, nodeID string) adminapi.Peer {
	if i := slices.IndexFunc(st.Quorum.Peers, func(p adminapi.Peer) bool { return p.NodeID == nodeID }); i >= 0 {
		return st.Quorum.Peers[i]
	}
	return adminapi.Peer{}
}

// Statuses returns the drill status of every voter found through the endpoints. Result.Endpoint is its cluster address.
func Statuses(
	ctx context.Context, c Client, endpoints []string,
) (out []adminapi.Result[adminapi.DrillStatus], err error) {
	s, err := discover(ctx, c, endpoints, "/v1/status")
	for _, m := range s.members {
		result := adminapi.Result[adminapi.DrillStatus]{Endpoint: m.Address, Value: m.drill, Err: m.err}
		if result.Err == nil {
			result.Err = m.drillErr
		}
		out = append(out, result)
	}
	return out, err
}
