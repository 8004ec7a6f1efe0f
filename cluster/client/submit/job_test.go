package submit

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/rest"
	"raftmaster/transport/spark/sparkmsg"
)

var exportedOnly = cmpopts.IgnoreUnexported(sparkmsg.DriverDescription{})

// recorded is the job of the recordings below: spark-submit --deploy-mode cluster --class a.Main --name nm
// --driver-memory 700m --driver-cores 2 --supervise --driver-class-path /a:/b --driver-library-path /l1:/l2
// --driver-java-options '-Dx=1 "-Dy=a b"' --conf spark.driver.resource.gpu.amount=1 --conf spark.cores.max=3 --jars
// http://h/x.jar JAR ARGS.
func recorded() Job {
	return Job{
		Resource: "http://127.0.0.1:1/j.jar", MainClass: "a.Main", Args: []string{"arg1", "arg 2"}, Name: "nm",
		Cores: 2, MemoryMB: 700,
		Supervise: true, Environment: map[string]string{"SPARK_SAMPLE": "1"}, ClassPath: []string{"/a", "/b"},
		LibraryPath: []string{"/l1", "/l2"},
		JavaOptions: []string{"-Dx=1", "-Dy=a b"}, Submitted: time.UnixMilli(1796072806003),
		Conf: map[string]string{
			"spark.driver.resource.gpu.amount": "1", "spark.cores.max": "3", "spark.jars": "http://h/x.jar",
		},
	}
}

// recordedProperties are those of a request of spark-submit 4.3.0 to a REST gateway.
const recordedProperties = `{
	"spark.driver.extraLibraryPath": "/l1:/l2", "spark.jars": "http://h/x.jar,http://127.0.0.1:1/j.jar",
	"spark.driver.memory": "700m",
	"spark.submit.pyFiles": "", "spark.driver.cores": "2", "spark.driver.extraJavaOptions": "-Dx=1 \"-Dy=a b\"",
	"spark.submit.deployMode": "cluster", "spark.master": "spark://127.0.0.1:28166",
	"spark.driver.extraClassPath": "/a:/b",
	"spark.driver.resource.gpu.amount": "1", "spark.driver.supervise": "true", "spark.app.name": "nm",
	"spark.cores.max": "3",	"spark.app.submitTime": "1796072806003"}`

// The expected value is what spark-submit 3.5.9 and 4.3.0 sent over RPC (B-134). They differ only in the order of the
// properties, and in that 3.5.9 sends its whole environment.
func TestDescriptionAsRecorded(t *testing.T) {
	t.Parallel()
	job := recorded()
	got, err := job.Description("spark://127.0.0.1:28177")
	require.NoError(t, err)
	var props map[string]string
	require.NoError(t, json.Unmarshal([]byte(recordedProperties), &props))
	props["spark.master"], props["spark.rpc.askTimeout"] = "spark://127.0.0.1:28177", "10s"
	var opts []string
	for _, k := range slices.Sorted(maps.Keys(props)) {
		opts = append(opts, "-D"+k+"="+props[k])
	}
	want := &sparkmsg.DriverDescription{JarURL: "http://127.0.0.1:1/j.jar", Mem: 700, Cores: 2, Supervise: true,
		ResourceReqs: []sparkmsg.ResourceRequirement{{ResourceName: "gpu", Amount: 1, NumParts: 1}},
		Command: sparkmsg.Command{MainClass: "org.apache.spark.deploy.worker.DriverWrapper",
			Arguments:        []string{"{{WORKER_URL}}", "{{USER_JAR}}", "a.Main", "arg1", "arg 2"},
			Environment:      []sparkmsg.EnvVar{{Name: "SPARK_SAMPLE", Value: "1"}},
			ClassPathEntries: []string{"/a", "/b"}, LibraryPathEntries: []string{"/l1", "/l2"},
			JavaOpts: append(opts, "-Dx=1", "-Dy=a b")}}
	if diff := cmp.Diff(want, got, exportedOnly); diff != "" {
		t.Errorf("description (-want +got):\n%s", diff)
	}
}

// The expected value is the body that spark-submit 4.3.0 posted.
func TestRequestAsRecorded(t *testing.T) {
	t.Parallel()
	job := recorded()
	got := job.request("spark://127.0.0.1:28166", "4.3.0")
	want := &createRequest{Action: "CreateSubmissionRequest", AppArgs: []string{"arg1", "arg 2"},
		AppResource:        "http://127.0.0.1:1/j.jar",
		ClientSparkVersion: "4.3.0", EnvironmentVariables: map[string]string{"SPARK_SAMPLE": "1"}, MainClass: "a.Main"}
	require.NoError(t, json.Unmarshal([]byte(recordedProperties), &want.SparkProperties))
	if diff := cmp.Diff(want, got, exportedOnly); diff != "" {
		t.Errorf("request (-want +got):\n%s", diff)
	}
}

// A job yields the same driver over both gateways, apart from what each client adds for itself.
func TestBothGatewaysAgree(t *testing.T) {
	t.Parallel()
	for name, job := range map[string]Job{
		"jar":   recorded(),
		"plain": {Resource: "http://h/j.jar", MainClass: "a.Main"},
		"python": {
			Resource: "http://h/app.py", Args: []string{"7"}, Name: "n",
			Conf: map[string]string{"spark.driver.memory": "1g"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			rpc, err := job.Description("spark://m:7077")
			require.NoError(t, err)
			sent := serverSees(t, job)
			rpc.Command.JavaOpts = without(rpc.Command.JavaOpts, "-Dspark.rpc.askTimeout=", "-Dspark.app.submitTime=")
			sent.Command.JavaOpts = without(sent.Command.JavaOpts, "-Dspark.app.submitTime=")
			if diff := cmp.Diff(rpc, sent, exportedOnly); diff != "" {
				t.Errorf("description (-RPC +REST):\n%s", diff)
			}
		})
	}
}

// serverSees returns the driver that the REST server builds from a job. The client acts as Spark 3, whose drivers get
// no module options.
func serverSees(t *testing.T, job Job) *sparkmsg.DriverDescription {
	t.Helper()
	backend := &fakeBackend{}
	s := startREST(t, backend, "spark://m:7077")
	c := newREST(t, Config{Masters: []string{s}, SparkVersion: "3.5.9"})
	_, err := c.Submit(t.Context(), job)
	require.NoError(t, err)
	return backend.submitted[0].Description
}

func without(opts []string, prefixes ...string) []string {
	return slices.DeleteFunc(slices.Clone(opts), func(o string) bool {
		return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(o, p) })
	})
}

func TestInvalidJobs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, c := range map[string]struct {
		job  Job
		want string
	}{
		"no jar":       {Job{MainClass: "a"}, "jar is missing"},
		"no class":     {Job{Resource: "x.jar"}, "main class"},
		"directory":    {Job{Resource: dir, MainClass: "a"}, "directory"},
		"file URL dir": {Job{Resource: "file://" + dir, MainClass: "a"}, "directory"},
		"no jar name":  {Job{Resource: "http://h/x.txt", MainClass: "a"}, ".jar"},
		"py query":     {Job{Resource: "http://h/x.py?sig=1"}, "ends in .py"},
		"py files":     {Job{Resource: "x.jar", MainClass: "a", PyFiles: []string{"x.py"}}, "--py-files"},
		"class for py": {Job{Resource: "x.py", MainClass: "a"}, "no main class"},
		"opaque":       {Job{Resource: "mailto:x.jar", MainClass: "a"}, "names no file"},
		"property":     {Job{Resource: "x.jar", MainClass: "a", Conf: map[string]string{"hadoop.x": "1"}}, "spark."},
		"variable": {Job{
			Resource: "x.jar", MainClass: "a", Environment: map[string]string{"A=B": "1"},
		}, "variable name"},
		"NUL":   {Job{Resource: "x.jar", MainClass: "a", Args: []string{"a\x00b"}}, "NUL"},
		"cores": {Job{Resource: "x.jar", MainClass: "a", Cores: -1}, "out of range"},
		"memory": {Job{
			Resource: "x.jar", MainClass: "a", Conf: map[string]string{"spark.driver.memory": "512"},
		}, "counts bytes"},
		"cores conf": {Job{
			Resource: "x.jar", MainClass: "a", Conf: map[string]string{"spark.driver.cores": "many"},
		}, "positive number"},
		"Java's pattern": {Job{
			Resource: "x.py", Conf: map[string]string{"spark.redaction.regex": "pin(?!g)"},
		}, "invalid spark.redaction.regex"},
		"supervise": {Job{
			Resource: "x.jar", MainClass: "a", Conf: map[string]string{"spark.driver.supervise": "yes"},
		}, "neither"},
		"resource": {Job{
			Resource: "x.jar", MainClass: "a", Conf: map[string]string{"spark.driver.resource.gpu.vendor": "v"},
		}, "amount"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := c.job.Description("spark://m:7077")
			var invalid *InvalidError
			require.ErrorAs(t, err, &invalid)
			assert.ErrorContains(t, err, c.want)
		})
	}
}

// Neither DriverWrapper nor SparkSubmit accepts spaces in a URL, so spark-submit escapes paths (Utils.resolveURI).
func TestResourceIsEscapedAsURL(t *testing.T) {
	t.Parallel()
	for resource, want := range map[string]string{
		"/x/plain.jar":          "file:/x/plain.jar",
		"/x/with blank.jar":     "file:/x/with%20blank.jar",
		"/x/100%.jar":           "file:/x/100%25.jar",
		"/x/a%20b?c#d.jar":      "file:/x/a%2520b%3Fc%23d.jar",
		"file:/x/with blank.py": "file:/x/with%20blank.py",
		"file:///x/a%20b.jar":   "file:///x/a%20b.jar",
		"http://h/a b.jar":      "http://h/a%20b.jar",
		"local:/x/y.jar":        "local:/x/y.jar",
	} {
		job := Job{Resource: resource, MainClass: "a.Main"}
		if job.IsPython() {
			job.MainClass = ""
		}
		d, err := job.Description("spark://m:7077")
		require.NoError(t, err, resource)
		if job.IsPython() {
			assert.Contains(t, d.Command.Arguments, want, resource)
			continue
		}
		assert.Equal(t, want, d.JarURL, resource)
		assert.Contains(t, d.Command.JavaOpts, "-Dspark.jars="+want, resource)
	}
}

func TestJoinCommandRoundTrip(t *testing.T) {
	t.Parallel()
	for _, words := range [][]string{nil, {"a"}, {"a b", `c"d`, `e\f`, "", "g'h"}, {`x\ y"`}, {"-Dx=1", "-Dy=a b"}} {
		if got := rest.SplitCommand(joinCommand(words)); !slices.Equal(got, words) {
			t.Errorf("SplitCommand(joinCommand(%q)) = %q via %s", words, got, joinCommand(words))
		}
	}
}

func TestSparkEnvironment(t *testing.T) {
	t.Parallel()
	got := SparkEnvironment([]string{"SPARK_A=1=2", "PATH=/bin", "SPARK_HOME=/x", "SPARK_CONF_DIR=/y",
		"SPARK_ENV_LOADED=1", "SPARK_LOCAL_IP=1.2.3.4", "SPARK_B"})
	assert.Equal(t, map[string]string{"SPARK_A": "1=2"}, got)
}

func TestParseMasters(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		g       Gateway
		list    string
		scheme  string
		masters string
		err     string
	}{
		{GatewayRPC, "spark://a:7077,b:7078", "http", "a:7077,b:7078", ""},
		{GatewayRPC, "a, b:1,", "http", "a:7077,b:1", ""},
		{GatewayREST, "spark://a:6066,b", "http", "a:6066,b:6066", ""},
		{GatewayREST, "https://a:6066/,https://b:1/v1", "https", "a:6066,b:1", ""},
		{GatewayRPC, "spark://[::1]:7077,[::2]", "http", "[::1]:7077,[::2]:7077", ""},
		{GatewayRPC, "http://a:8080", "", "", "cluster port"},
		{GatewayREST, "http://a:6066,https://b:6066", "", "", "mixed"},
		{GatewayREST, "yarn://a", "", "", "not a Standalone master"},
		{GatewayRPC, "spark://a:0", "", "", "not HOST:PORT"},
		{GatewayRPC, "spark://a:99999", "", "", "not HOST:PORT"},
		{GatewayRPC, "::1", "", "", "not HOST:PORT"},
		{GatewayRPC, " , ", "", "", "expected 1 to"},
		{GatewayRPC, strings.Repeat("h:1,", 65), "", "", "expected 1 to"},
	} {
		scheme, masters, err := ParseMasters(c.g, c.list)
		if c.err != "" {
			assert.ErrorContains(t, err, c.err, "%s %q", c.g, c.list)
			continue
		}
		require.NoError(t, err, "%s %q", c.g, c.list)
		assert.Equal(t, c.scheme, scheme, "%s %q", c.g, c.list)
		assert.Equal(t, c.masters, strings.Join(masters, ","), "%s %q", c.g, c.list)
		again, same, err := ParseMasters(c.g, FormatMasters(c.g, scheme, masters))
		require.NoError(t, err, "%s %q: round trip", c.g, c.list)
		assert.Equal(t, scheme, again, "%s %q: round trip", c.g, c.list)
		assert.Equal(t, masters, same, "%s %q: round trip", c.g, c.list)
	}
}

func TestSubmitOmitsCredentials(t *testing.T) {
	job := Job{
		Resource: "file:/a.jar", MainClass: "Main", Args: []string{"-c", "spark.authenticate.secret=HUSH"},
		JavaOptions: []string{"-Dspark.authenticate.secret=HUSH HUSH"},
		Conf: map[string]string{
			"spark.authenticate": "true", "spark.authenticate.secret": "HUSH", "spark.ssl.rpc.keyPassword": "HUSH",
			"spark.executor.extraJavaOptions": "-Dspark.authenticate.secret=HUSH", "spark.ssl.ui.keyPassword": "own",
		},
		Environment: map[string]string{
			"_SPARK_AUTH_SECRET": "HUSH", "SPARK_MASTER_OPTS": "-Dspark.authenticate.secret=HUSH",
		},
	}
	sent := fmt.Sprint(serverSees(t, job).Command)
	assert.NotContains(t, sent, "HUSH")
	assert.Contains(t, sent, "-Dspark.ssl.ui.keyPassword=own")
}

func TestPythonProperties(t *testing.T) {
	type places struct{ JavaOption, Argument bool }
	both, option, argument := places{true, true}, places{JavaOption: true}, places{Argument: true}
	settings := map[string]places{
		"spark.hadoop.fs.s3a.secret.key=x":                   option,
		"spark.hadoop.fs.azure.account.key.a=x":              option,
		"spark.executorEnv.API_TOKEN=x":                      option,
		"spark.executor.extraJavaOptions=-Ddb.password=x":    option,
		"spark.db.url=postgres://etl:x@db/sales":             option,
		"spark.db.pin=x":                                     option,
		"spark.app.hook=https://h/token/x":                   option,
		"spark.redaction.regex=token|pin$":                   both,
		"spark.hadoop.fs.s3a.aws.credentials.provider=Role":  both,
		"spark.pyspark.python=/envs/tokenizer/bin/python":    both,
		"spark.pyspark.driver.python=./tokenizer/bin/python": both,
		"spark.sql.warehouse.dir=s3a://lake/tokenized":       both,
		"spark.app.credentials.provider=auth.token.Web":      both,
		"spark.eventLog.dir=s3a://etl:x@logs/spark":          option,
		"spark.app.credentials.path=https://h/etl?token=x":   option,
		"spark.redaction.string.regex=token=hunter2":         option,
		"spark.jars.packages=org.example:secrets:1":          argument,
		"spark.jars=s3a://libs/a.jar":                        argument,
		"spark.submit.pyFiles=https://etl:x@files/lib.zip":   argument,
	}
	job := Job{Resource: "/app.py", Conf: map[string]string{}}
	for setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		job.Conf[key] = value
	}
	overRPC, err := job.Description("spark://m:7077")
	require.NoError(t, err)
	for gateway, cmd := range map[string]sparkmsg.Command{"rpc": overRPC.Command, "rest": serverSees(t, job).Command} {
		got := map[string]places{}
		for s := range settings {
			got[s] = places{slices.Contains(cmd.JavaOpts, "-D"+s), slices.Contains(cmd.Arguments, s)}
		}
		if diff := cmp.Diff(settings, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", gateway, diff)
		}
	}
}

func TestMasterHasSparksFormOfHost(t *testing.T) {
	addr, ok := parseHostPort("[fd00::1]:7077", 0)
	require.True(t, ok)
	assert.Equal(t, "[fd00::1]", addr.Host)
}
