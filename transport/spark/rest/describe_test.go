package rest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/sparkmsg"
)

var exportedOnly = cmpopts.IgnoreUnexported(sparkmsg.DriverDescription{})

// submission returns a valid body with the given properties and variables.
func submission(version string, props, env map[string]string) string {
	q := func(m map[string]string) string {
		var parts []string
		for k, v := range m {
			parts = append(parts, fmt.Sprintf("%q:%q", k, v))
		}
		return "{" + strings.Join(parts, ",") + "}"
	}
	return fmt.Sprintf(`{"action":"CreateSubmissionRequest","clientSparkVersion":%q,`+
		`"appResource":"hdfs:/a.jar","mainClass":"a.Main",`+
		`"appArgs":["x","y z"],"sparkProperties":%s,"environmentVariables":%s}`, version, q(props), q(env))
}

func describe(t *testing.T, opts Options, body string) (*sparkmsg.DriverDescription, error) {
	t.Helper()
	req, err := decodeRequest([]byte(body))
	if err != nil {
		return nil, err
	}
	return NewHandler(opts).describe(req)
}

func TestDriverDefaults(t *testing.T) {
	d, err := describe(t, options(&fake{}), submission("3.5.9", nil, nil))
	require.NoError(t, err)
	want := &sparkmsg.DriverDescription{JarURL: "hdfs:/a.jar", Mem: 1024, Cores: 1, Command: sparkmsg.Command{
		MainClass: DriverWrapperClass, Arguments: []string{"{{WORKER_URL}}", "{{USER_JAR}}", "a.Main", "x", "y z"},
		JavaOpts: []string{"-Dspark.master=" + cluster}}}
	assert.Empty(t, cmp.Diff(want, d, cmpopts.EquateEmpty(), exportedOnly), "-want +got")
}

func TestDriverSettings(t *testing.T) {
	d, err := describe(t, options(&fake{}), submission("3.5.9", map[string]string{
		"spark.driver.memory": "3g", "spark.driver.cores": "4", "spark.driver.supervise": "TRUE",
		"spark.driver.extraClassPath": "/a:/b", "spark.driver.extraLibraryPath": "/l",
		"spark.driver.defaultJavaOptions": "-Da=1 -Db='x y'", "spark.driver.extraJavaOptions": `-Dc="q \" r"`,
		"spark.driver.resource.gpu.amount": "2", "spark.driver.resource.gpu.discoveryScript": "/s",
		"spark.driver.resource.fpga.amount": "0",
		"spark.app.name":                    "n",
	}, map[string]string{"SPARK_LOCAL_IP": "1", "SPARK_LOCAL_HOSTNAME": "h", "SPARK_LOCAL_DIRS": "/d", "B": "2"}))
	require.NoError(t, err)
	c := d.Command
	assert.EqualValues(t, 3072, d.Mem)
	assert.EqualValues(t, 4, d.Cores)
	assert.True(t, d.Supervise, "the driver is not supervised")
	assert.Equal(t, []string{"/a", "/b"}, c.ClassPathEntries)
	assert.Equal(t, []string{"/l"}, c.LibraryPathEntries)
	assert.Equal(t, []sparkmsg.EnvVar{{Name: "B", Value: "2"}, {Name: "SPARK_LOCAL_DIRS", Value: "/d"}}, c.Environment)
	assert.Equal(t, []sparkmsg.ResourceRequirement{{ResourceName: "gpu", Amount: 2, NumParts: 1}}, d.ResourceReqs)
	assert.Equal(t, []string{"-Da=1", "-Db=x y", `-Dc=q " r`}, c.JavaOpts[len(c.JavaOpts)-3:])
	for _, o := range []string{"-Dspark.driver.memory=3g", "-Dspark.app.name=n", "-Dspark.master=" + cluster} {
		assert.Contains(t, c.JavaOpts, o)
	}
	assert.NotContains(t, c.Arguments, "-c", "-c is for SparkSubmit only")
}

// The driver gets the complete list of masters, whichever list the client used.
func TestS12_EveryMasterIsNamed(t *testing.T) {
	for _, given := range []string{"spark://a:6066", "spark://a:6066,b:6066,c:6066",
		"spark://elsewhere:7077", "", "-"} {
		props := map[string]string{"spark.master": given}
		if given == "-" {
			props = nil
		}
		d, err := describe(t, options(&fake{}), submission("3.5.9", props, nil))
		require.NoError(t, err, "%q", given)
		assert.Equal(t, []string{"-Dspark.master=" + cluster}, d.Command.JavaOpts, "%q", given)
	}
	d, err := describe(t, options(&fake{}), submission("3.5.9", map[string]string{"spark.master": "local[2]"}, nil))
	require.NoError(t, err)
	assert.Equal(t, []string{"-Dspark.master=local[2]"}, d.Command.JavaOpts)
}

// Without spark.master as an argument, a Python program would run in local mode on its worker and appear to succeed.
func TestSparkSubmitMainClassGetsMasters(t *testing.T) {
	req := submission("4.3.0", map[string]string{"spark.app.name": "n", "spark.master": "spark://a:6066"}, nil)
	d, err := describe(t, options(&fake{}), strings.Replace(req, `"a.Main"`, `"`+sparkmsg.SparkSubmitClass+`"`, 1))
	want := []string{"{{WORKER_URL}}", "{{USER_JAR}}", sparkmsg.SparkSubmitClass, "-c", "spark.app.name=n", "-c",
		"spark.master=" + cluster, "x", "y z"}
	require.NoError(t, err)
	assert.Equal(t, want, d.Command.Arguments)
}

// Module options are added only for the releases whose own server adds them.
func TestModuleOptionsFollowTheClient(t *testing.T) {
	for version, want := range map[string]bool{
		"3.3.4": false, "3.5.9": false, "2.4.0": false, "4.0.0": true, "4.3.0-SNAPSHOT": true, "x": true, "1": true,
	} {
		d, err := describe(t, options(&fake{}), submission(version, nil, nil))
		require.NoError(t, err, "%s: %+v", version, d)
		assert.Equal(t, want, slices.Contains(d.Command.JavaOpts, "-XX:+IgnoreUnrecognizedVMOptions"),
			"%s: %+v", version, d)
	}
}

// Placeholders expand only the variables that the master is configured to expose.
func TestG65_MasterEnvironmentIsNotExposed(t *testing.T) {
	t.Setenv("REST_SECRET", "hunter2")
	body := submission("3.5.9", map[string]string{
		"p": "{{REST_SECRET}}", "q": "{{ZONE}}", "r": "x{{ZONE}}", "s": "{{}}", "t": "{{NONE}}",
	},
		map[string]string{"E": "{{ZONE}}", "F": "{{REST_SECRET}}"})
	d, err := describe(t, options(&fake{}), body)
	text := fmt.Sprintf("%+v", d)
	require.NoError(t, err)
	assert.NotContains(t, text, "hunter2")
	assert.Contains(t, text, "-Dp={{REST_SECRET}}")
	opts := options(&fake{})
	opts.PlaceholderEnv = func(name string) (string, bool) { return "z-1", name == "ZONE" }
	d, err = describe(t, opts, body)
	require.NoError(t, err)
	want := []string{"-Dp={{REST_SECRET}}", "-Dq=z-1", "-Dr=x{{ZONE}}", "-Ds={{}}",
		"-Dspark.master=" + cluster, "-Dt={{NONE}}"}
	assert.Equal(t, want, d.Command.JavaOpts)
	assert.Equal(t, []sparkmsg.EnvVar{{Name: "E", Value: "z-1"}, {Name: "F", Value: "{{REST_SECRET}}"}},
		d.Command.Environment)
	opts.PlaceholderEnv = func(string) (string, bool) { return "lots", true }
	// It is rejected before expansion, as in Spark.
	_, err = describe(t, opts, submission("4.0.0", map[string]string{"spark.driver.cores": "{{N}}"}, nil))
	assert.Error(t, err, "a placeholder was accepted for a numeric property")
}

func TestAllowedResources(t *testing.T) {
	opts := options(&fake{submit: Submitted{ID: "d", Success: true}})
	opts.AllowResource = func(url string) bool { return url == "hdfs:/a.jar" }
	h := NewHandler(opts)
	for resource, status := range map[string]int{"hdfs:/a.jar": 200, "": 400, "file:/a.jar": 400} {
		resp, body := ask(t, h, "POST", base+"/create", strings.Replace(minimal, "file:/a.jar", resource, 1))
		assert.Equal(t, status, resp.StatusCode, "%q: %s", resource, body)
		if status == 400 {
			assert.Contains(t, body, "Valid application jar path is required", "%q", resource)
		}
	}
}

// A description survives encoding and decoding in every wire version.
func TestDescriptionBindsToEveryWireVersion(t *testing.T) {
	for _, version := range sparkmsg.AllWireVersions.Members() {
		d, err := describe(t, options(&fake{}),
			submission("4.3.0", map[string]string{"spark.app.name": "ä€😀", "spark.driver.resource.gpu.amount": "1"},
				map[string]string{"A": "1", "B": "2", "C": "3", "D": "4", "E": "5", "F": "6"}))
		require.NoError(t, err)
		want := *d
		require.NoError(t, d.Bind(version), version)
		payload, err := d.MarshalPayload()
		require.NoError(t, err, version)
		got, err := sparkmsg.ParseDriverDescription(payload)
		require.NoError(t, err, version)
		got.Graph = nil
		slices.SortFunc(got.Command.Environment, func(a, b sparkmsg.EnvVar) int {
			return strings.Compare(a.Name, b.Name)
		})
		assert.Empty(t, cmp.Diff(&want, got, cmpopts.EquateEmpty(), exportedOnly), "%s: -want +got", version)
	}
}
