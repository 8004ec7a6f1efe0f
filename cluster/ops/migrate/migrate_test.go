package migrate

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestWaitIsReportedOnceForEachReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var attempts int
		var reports []string
		m := &Migration{state: state{Phase: phaseUploading}, cfg: Config{
			Wait:     20 * retryInterval,
			Progress: func(_, text string) { reports = append(reports, text) },
			FindLeader: func(context.Context) (string, error) {
				attempts++
				if attempts < 10 {
					return "", fmt.Errorf("no master responded:\n  read tcp 192.0.2.1:%d: reset", 40000+attempts)
				}
				return "", fmt.Errorf("no master responded:\n  certificate has expired: now is 12:00:%d", attempts)
			},
		}}
		require.ErrorIs(t, m.restore(t.Context()), context.DeadlineExceeded)
		require.Len(t, reports, 2)
		require.Contains(t, reports[0], "reset")
		require.Contains(t, reports[1], "certificate has expired")
	})
}
