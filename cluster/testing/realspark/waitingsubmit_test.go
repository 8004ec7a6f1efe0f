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
			log := lastLines(client.Log(), 5)
			require.NoError(t, err, "%s:\n%s", state, log)
			if state == "FINISHED" {
				assert.Zero(t, code, "%s: exit code of spark-submit:\n%s", state, log)
			} else {
				assert.NotZero(t, code, "%s: exit code of spark-submit:\n%s", state, log)
			}
		}
	})
}
