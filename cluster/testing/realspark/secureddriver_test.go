package realspark

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
)

// A cluster-mode driver runs with authentication under our worker, which Spark's worker cannot do. It is supervised and
// fails once, so it needs the secret twice.
func TestSecuredClusterModeDriver(t *testing.T) {
	// The word "token" moves the option to the argument file, so the name shows how Java reads that file.
	const name = "token \"a\" \\n # 'b'\t@c\nd\\"
	forModes(t, map[string][]string{
		"3.5.10": {"engine2-gcm"},
		"4.3.0":  {"jks-engine2-gcm", "pem-sasl"},
	}, func(t *testing.T, spark Spark, conf map[string]string) {
		c, _ := newCluster(t, spark, conf)
		w := c.StartWorkers(1, WorkerOptions{Kind: WorkerRaft, Cores: 2, Conf: conf})[0]
		conf = maps.Clone(conf)
		conf["spark.app.name"] = name
		d := c.SubmitDriver(DriverOptions{
			Gateway: GatewayRPC, Supervise: true, AppOptions: AppOptions{Cores: 1, ExecutorCores: 1, Conf: conf},
		})
		d.NextRun("").Exit(3)
		run := d.NextRun("")
		run.StartContext()
		run.Run(2, 0.05)
		checkNoSecret(t, fmt.Sprintf("/proc/%d/cmdline", run.PID))
		run.FinishProgram()
		c.WaitState(startTimeout, "a finished driver", func(s State) error {
			if len(s.CompletedDrivers) != 1 || s.CompletedDrivers[0].State != "FINISHED" ||
				len(s.CompletedApps) != 1 || s.CompletedApps[0].Name != name {
				return fmt.Errorf("drivers %+v, applications %+v", s.CompletedDrivers, s.CompletedApps)
			}
			return nil
		})
		waitCoresUsed(t, c, 0)
		checkNoSecret(t, w.WorkDir())
		for _, m := range c.Masters() {
			checkNoSecret(t, m.DataDir())
		}
	})
}

// checkNoSecret searches a file or a directory tree for testSecret.
func checkNoSecret(t *testing.T, root string) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			var text []byte
			if text, err = os.ReadFile(path); bytes.Contains(text, []byte(testSecret)) {
				t.Errorf("%s contains the secret", path)
			}
		}
		if os.IsNotExist(err) && path != root { // The worker is still cleaning up.
			return nil
		}
		return err
	})
	assert.NoError(t, err)
}
