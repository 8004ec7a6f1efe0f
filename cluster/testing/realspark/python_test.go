package realspark

import (
	"archive/zip"
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/client/submit"
	"raftmaster/transport/adminapi"
)

// pythonJobs submits testdata/cluster_job.py with raftctl.
type pythonJobs struct {
	t     *testing.T
	c     *Cluster
	dir   string // the worker's SPARK_CONF_DIR
	flags []string
}

// newPythonJobs starts a master and a worker whose defaults name no usable interpreter and contradict the job.
func newPythonJobs(t *testing.T, spark Spark, kind WorkerKind, conf map[string]string) *pythonJobs {
	dir := t.TempDir()
	properties := ""
	for key, value := range conf {
		properties += key + "=" + value + "\n"
	}
	for name, text := range map[string]string{
		"helper.py": "NAME = 'helper'\n",
		"python":    "#!/bin/sh\nCHOSEN_PYTHON=yes exec " + spark.Python + ` "$@"` + "\n",
		"spark-defaults.conf": "spark.example from the worker\nspark.pyspark.python /missing\n" +
			"spark.jars.ivy " + dir + "\nspark.jars.ivySettings " + dir + "/ivy.xml\n",
		"ivy.xml": `<ivysettings><settings defaultResolver="site"/><resolvers><filesystem name="site">` +
			`<artifact pattern="` + dir + `/[artifact]-[revision].[ext]"/></filesystem></resolvers></ivysettings>`,
		"job.conf": properties,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700))
	}
	c := NewCluster(t, Options{Kind: KindRaft, Masters: 1, Spark: spark, Conf: conf})
	c.StartMasters()
	c.StartWorkers(1, WorkerOptions{Kind: kind, Conf: conf, Env: map[string]string{"SPARK_CONF_DIR": dir}})
	flags := []string{
		"submit", "--properties-file", filepath.Join(dir, "job.conf"), "--driver-memory", "512m",
		"--env", "SPARK_USER=etl", "--py-files", filepath.Join(dir, "helper.py"),
		"--conf", "spark.pyspark.python=" + filepath.Join(dir, "python"), "--conf", "spark.example=from the job",
		"--conf", "spark.executor.memory=512m", "--conf", "spark.cores.max=1", "--conf", "spark.ui.enabled=false",
		"--conf", "spark.hadoop.fs.s3a.secret.key=hidden",
	}
	return &pythonJobs{t: t, c: c, dir: dir, flags: flags}
}

// submit runs raftctl submit and returns its exit code and, with --wait, the message of the last status.
func (p *pythonJobs) submit(flag, name, action, dir string) (code int, message string) {
	p.t.Helper()
	var result struct{ Status submit.Status }
	args := slices.Concat(p.flags, []string{flag, "--name", name, "testdata/cluster_job.py", action, dir})
	code, err := p.c.RaftctlWithin(3*startTimeout, &result, args...)
	require.NoError(p.t, err)
	return code, result.Status.Message
}

func (p *pythonJobs) succeeds() {
	code, message := p.submit("--wait", "billing-export", "succeed", "")
	require.Zero(p.t, code, message)
	var log adminapi.Log
	_, err := p.c.Raftctl(&log, "logs", "billing-export", "--stdout")
	require.NoError(p.t, err)
	assert.Contains(p.t, log.Text, "done as billing-export")
}

func (p *pythonJobs) raises() {
	code, message := p.submit("--wait", "raises", "raise", "")
	assert.Equal(p.t, 1, code)
	assert.Contains(p.t, message, "status 1: ValueError: no rows for helper\nTraceback")
}

func (p *pythonJobs) exits() {
	code, message := p.submit("--wait", "exits", "exit", "")
	assert.Equal(p.t, 7, code, message)
}

func (p *pythonJobs) isRestarted() {
	dir := p.t.TempDir()
	code, message := p.submit("--supervise", "stream", "fail twice", dir)
	require.Zero(p.t, code, message)
	Eventually(p.t, 3*startTimeout, "two restarts", func() error {
		var v adminapi.DriverResponse
		if _, err := p.c.Raftctl(&v, "driver-status", "stream"); err != nil {
			return err
		}
		if d := v.Driver; d.Restarts != 2 || !strings.Contains(d.RestartCause, "KeyError") || d.User != "etl" {
			return fmt.Errorf("the driver is %+v", d)
		}
		return nil
	})
	require.NoError(p.t, os.WriteFile(filepath.Join(dir, "end"), nil, 0o600))
	code, err := p.c.RaftctlWithin(3*startTimeout, nil, "driver-status", "stream", "--wait")
	require.NoError(p.t, err)
	assert.Zero(p.t, code, "exit code of raftctl")
}

func forWorkerKinds(t *testing.T, test func(t *testing.T, kind WorkerKind)) {
	t.Helper()
	for _, kind := range []WorkerKind{WorkerSpark, WorkerRaft} {
		t.Run("worker-"+string(kind), func(t *testing.T) { test(t, kind) })
	}
}

func TestPythonInClusterMode(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		forWorkerKinds(t, func(t *testing.T, kind WorkerKind) {
			p := newPythonJobs(t, spark, kind, nil)
			p.succeeds()
			p.raises()
			p.exits()
			p.isRestarted()
		})
	})
}

// Unlike a jar, a script also gets the secret from Spark's worker.
func TestSecuredPythonInClusterMode(t *testing.T) {
	modes := map[string][]string{"3.5.10": {"engine2-gcm"}, "4.3.0": {"jks-engine2-gcm"}}
	forModes(t, modes, func(t *testing.T, spark Spark, conf map[string]string) {
		forWorkerKinds(t, func(t *testing.T, kind WorkerKind) {
			p := newPythonJobs(t, spark, kind, conf)
			p.succeeds()
			p.raises()
			checkNoSecret(t, p.c.Masters()[0].DataDir())
		})
	})
}

// The script's helper comes from a repository that only the worker's defaults name.
func TestPythonUsesPackageRepositoryOfWorker(t *testing.T) {
	var jar bytes.Buffer
	archive := zip.NewWriter(&jar)
	require.NoError(t, archive.AddFS(fstest.MapFS{"helper.py": {Data: []byte("NAME = 'package'\n")}}))
	require.NoError(t, archive.Close())
	forReleases(t, func(t *testing.T, spark Spark) {
		p := newPythonJobs(t, spark, defaultWorkers(t), nil)
		require.NoError(t, os.WriteFile(filepath.Join(p.dir, "helper-1.jar"), jar.Bytes(), 0o600))
		i := slices.Index(p.flags, "--py-files")
		p.flags = slices.Replace(p.flags, i, i+2, "--conf", "spark.jars.packages=org.example:helper:1")
		p.succeeds()
	})
}
