package worker

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
)

// The worker authenticates to the first leader, and its successor authenticates to the worker.
func TestWorkerFollowsSecuredMasters(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, 3, harness.WithSecret("hunter2"))
	s := settings(t, c.Addresses(), 2)
	s.Security = c.Masters[0].Config.Security
	w := startWorker(t, s, fakeJava(t, "exec sleep 600"))
	w.waitRegistered()
	c.Leader().Stop()
	a := startApp(t, c, 1)
	eventually.True(t, "an executor", func() bool { return running(a) == 1 && len(w.pids()) == 1 })
}

func TestWorkerReportsWrongOrMissingSecret(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, 1, harness.WithSecret("hunter2"))
	wrong, missing := settings(t, c.Addresses(), 1), settings(t, c.Addresses(), 1)
	wrong.Security = c.Masters[0].Config.Security
	wrong.Security.Secret = "hunter3"
	for want, w := range map[string]*testWorker{
		"wrong secret":            startWorker(t, wrong, fakeJava(t, "")),
		"spark.authenticate=true": startWorker(t, missing, fakeJava(t, "")),
	} {
		eventually.True(t, "a log line with "+want, func() bool { return strings.Contains(w.log.String(), want) })
		assert.False(t, w.View().Connected, "the worker is connected")
		assert.NotContains(t, w.log.String(), "hunter")
	}
}
