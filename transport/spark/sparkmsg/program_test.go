package sparkmsg

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func wrapped(args string) []string {
	return append([]string{"{{WORKER_URL}}", "{{USER_JAR}}"}, strings.Fields(args)...)
}

func TestProgram(t *testing.T) {
	const submit = SparkSubmitClass
	for name, c := range map[string]struct {
		cmd  Command
		want Program
	}{
		"class": {Command{Arguments: wrapped("a.Main --name x")}, Program{"a.Main", "", "a.Main", "a.jar"}},
		"last name": {
			Command{Arguments: wrapped("a.Main"), JavaOpts: []string{"-Dspark.app.name=x", "-Dspark.app.name=y"}},
			Program{"y", "", "a.Main", "a.jar"},
		},
		"SPARK_USER first": {
			Command{MainClass: "M", Environment: []EnvVar{{"USER", "ann"}, {"SPARK_USER", "etl"}}},
			Program{"M", "etl", "M", "a.jar"},
		},
		"login name": {
			Command{MainClass: "M", Environment: []EnvVar{{"SPARK_USER", ""}, {"USER", "ann"}}},
			Program{"M", "ann", "M", "a.jar"},
		},
		"script": {
			Command{Arguments: wrapped(submit + " --py-files lib.py -v s3a://b/a%20b.py?sig=x --name z")},
			Program{"a b.py", "", submit, "s3a://b/a%20b.py?sig=x"},
		},
		"name as a property": {
			Command{Arguments: wrapped(submit + " -c spark.app.name=x /a.py")}, Program{"x", "", submit, "/a.py"},
		},
		"name as an option": {Command{Arguments: wrapped(submit + " --name=x /a.py")}, Program{"x", "", submit, "/a.py"}},
		"no script":         {Command{Arguments: wrapped(submit + " --name")}, Program{submit, "", submit, "a.jar"}},
	} {
		d := DriverDescription{JarURL: "a.jar", Command: c.cmd}
		assert.Equal(t, c.want, d.Program(), name)
	}
}

func FuzzProgram(f *testing.F) {
	f.Add("-c spark.app.name=x --name=y -v /a.py 1")
	f.Fuzz(func(t *testing.T, args string) {
		d := DriverDescription{Command: Command{Arguments: wrapped(SparkSubmitClass + " " + args)}}
		assert.NotEmpty(t, d.Program().Name, "%q has no name", args)
	})
}
