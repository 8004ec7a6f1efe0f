package leader

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/sparkmsg"
)

// holdConfirmations collects the calls of Deps.Confirm for the test to complete.
func (w *world) holdConfirmations() *[]func(bool) {
	var calls []func(bool)
	w.core.term.leadership.askMajority = func(done func(bool)) { calls = append(calls, done) }
	return &calls
}

// The lease stays valid throughout, as on a leader whose successor was elected by fast failover.
func TestUnconfirmedLeaderRespondsAsStandby(t *testing.T) {
	for name, tc := range map[string]struct {
		request   sparkmsg.Message
		isStandby func(sparkmsg.Message, error) bool
	}{
		"driver status": {&sparkmsg.RequestDriverStatus{DriverID: "d"}, func(m sparkmsg.Message, _ error) bool {
			return m.(*sparkmsg.DriverStatusResponse).Exception != nil
		}},
		"driver kill": {&sparkmsg.RequestKillDriver{DriverID: "d"}, func(m sparkmsg.Message, _ error) bool {
			return strings.Contains(m.(*sparkmsg.KillDriverResponse).Message, "STANDBY")
		}},
		"readiness": {&sparkmsg.RequestReadyz{}, func(m sparkmsg.Message, _ error) bool { return !isTrue(m) }},
		"executor kill": {&sparkmsg.KillExecutors{AppID: "a"}, func(_ sparkmsg.Message, err error) bool {
			return err != nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			calls := w.holdConfirmations()
			var standby []bool
			ask := func() {
				w.core.Ask(clientConn(), nil, tc.request, func(m sparkmsg.Message, err error) {
					standby = append(standby, tc.isStandby(m, err))
				})
			}
			want := func(when string, responses ...bool) {
				t.Helper()
				require.Equal(t, responses, standby, "%s, the responses as a standby", when)
			}
			ask()
			ask()
			ask()
			want("before any confirmation")
			(*calls)[0](true)
			want("after a confirmation that began before the second request", false)
			(*calls)[1](false)
			want("after a failed confirmation", false, true, true)
			ask()
			ask()
			w.core.Deposed(w.term)
			(*calls)[2](true)
			want("after the end of the term", false, true, true, true, true)
			require.Len(t, *calls, 3, "confirmations")
		})
	}
}

// The application may have registered with a newer leader, and would exit on ApplicationRemoved.
func TestUnconfirmedLeaderDoesNotRemoveUnknownApplication(t *testing.T) {
	w := newWorld(t)
	calls := w.holdConfirmations()
	addr := sparkmsg.Address{Host: "driver", Port: 1}
	conn := w.conn(addr)
	for i, confirmed := range []bool{false, true} {
		w.core.OneWay(conn, &addr, endpointMaster, sparkmsg.AllWireVersions,
			&sparkmsg.MasterChangeAcknowledged{AppID: "unknown"})
		(*calls)[i](confirmed)
		require.Len(t, pushed[*sparkmsg.ApplicationRemoved](conn), i, "removals")
	}
}

func (w *world) driverStatus(id string) (status DriverStatus, err error) {
	w.core.DriverStatus(id, func(s DriverStatus, e error) { status, err = s, e })
	return status, err
}
