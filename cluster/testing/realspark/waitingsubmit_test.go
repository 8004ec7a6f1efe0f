package realspark

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Schedulers judge a job by the exit code of a waiting spark-submit, which is 0 unless the status has an exception.
func TestWaitingSparkSubmitFailsWithItsDriver(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		jar := needCompiler(t, spark)
		c := NewCluster(t, Options{Kind: KindRaft, Masters: 1, Spark: spark})
		c.StartMasters()
		c.StartWorkers(1, WorkerOptions{Kind: WorkerSpark})
		for state, end := range map[string]func(*ProgramRun){
			"FINISHED": func(run *ProgramRun) { run.Exit(0) },
			"FAILED":   func(run *ProgramRun) { run.Exit(3) },
			"KILLED": func(run *ProgramRun) {
				client, code := c.ClientKill(spark, c.URL(), run.Dir)
				assert.Zero(t, code, client.Log())
			},
		} {
			opts := c.driverDefaults(DriverOptions{Gateway: GatewayRPC, AppOptions: AppOptions{
				Name: state, Conf: map[string]string{"spark.standalone.submit.waitAppCompletion": "true"},
			}})
			control := c.NewControl(state)
			env := map[string]string{"SPARK_HOME": spark.Home}
			client, err := c.start("submit-"+state, opts.SubmissionHost, env,
				c.submitArguments(opts, "file://"+jar, control))
			require.NoError(t, err)
			end(control.Next(startTimeout))
			code, err := client.Wait(startTimeout)
			require.NoError(t, err, "%s: spark-submit exited with %d:\n%s", state, code, lastLines(client.Log(), 5))
			assert.Equal(t, state == "FINISHED", code == 0,
				"%s: spark-submit exited with %d:\n%s", state, code, lastLines(client.Log(), 5))
		}
	})
}
