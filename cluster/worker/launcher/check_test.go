package launcher_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/worker/launcher"
	"raftmaster/transport/spark/sparkmsg"
)

func TestCheck(t *testing.T) {
	version := func(v string) string { return `echo 'Picked up X' >&2; echo 'openjdk version "` + v + `" 2025' >&2` }
	for _, c := range []struct{ release, hadoop, java, getent, want string }{
		{"3.5.9", "3.3.4", version("1.8.0_442"), "", ""},
		{"3.5.9", "3.3.4", version("21"), "", ""},
		{"3.5.9", "3.3.4", version("1.7.0"), "", "Java 7 "},
		{"3.5.9", "3.3.4", version("25.0.1"), "", "Java 25 "},
		{"4.3.0", "3.5.0", version("25.0.1"), "", ""},
		{"4.3.0", "3.5.0", version("11.0.2"), "", "cannot run Spark 4.3.0"},
		{"3.2.4", "3.3.1", version("1.7.0"), "", "install Java 11"},
		{"3.3.0", "3.3.2", version("1.7.0"), "", "install Java 17"},
		{"4.3.0", "3.5.0", "echo unknown >&2", "", ""},
		{"4.3.0", "3.5.0", "echo no libjli.so >&2; exit 127", "", "no libjli.so"},
		{"4.3.0", "3.5.0", "", "exit 2", fmt.Sprintf("user ID %d has no passwd entry", os.Getuid())},
		{"4.3.0", "3.5.0", "", `[ "$NSS_WRAPPER_PASSWD" ] || exit 2`, ""},
		{"4.3.0", "3.5.0", "", "exit 1", ""},
	} {
		home, jdk := install(t, c.release)
		for path, text := range map[string]string{
			jdk + "/bin/java": c.java, jdk + "/bin/getent": c.getent,
			filepath.Join(home.Dir, "jars", "hadoop-client-api-"+c.hadoop+".jar"): "",
		} {
			require.NoError(t, os.WriteFile(path, []byte("#!/bin/sh\n"+text+"\n"), 0o755))
		}
		w := &launcher.Worker{Home: home, Env: []string{"PATH=" + jdk + "/bin", "NSS_WRAPPER_PASSWD=/p"}}
		err := w.Check(t.Context(), func(string, ...any) {})
		if c.want == "" {
			assert.NoError(t, err, "%+v", c)
		} else {
			assert.ErrorContains(t, err, c.want, "%+v", c)
		}
	}
}

func TestCheckWarnings(t *testing.T) {
	const unresolved = `[ "$1" = passwd ] || exit 2`
	for _, c := range []struct{ release, java, getent, env, warning, localIP string }{
		{"3.1.3", "17.0.15", "", "A=", "install Java 11", ""},
		{"3.2.4", "21", "", "A=", "--add-opens", ""},
		{"3.2.4", "11.0.2", "", "A=", "", ""},
		{"3.3.0", "17.0.15", "", "A=", "", ""},
		{"4.3.0", "21", unresolved, "A=", "does not resolve", "10.0.0.1"},
		{"4.3.0", "21", unresolved, "SPARK_LOCAL_IP=10.0.0.2", "", "10.0.0.2"},
		{"4.3.0", "21", unresolved, "SPARK_LOCAL_HOSTNAME=box", "", ""},
	} {
		home, jdk := install(t, c.release)
		for name, text := range map[string]string{"java": `echo 'version "` + c.java + `"' >&2`, "getent": c.getent} {
			require.NoError(t, os.WriteFile(jdk+"/bin/"+name, []byte("#!/bin/sh\n"+text+"\n"), 0o755))
		}
		w := &launcher.Worker{Home: home, Host: "10.0.0.1", Env: []string{"PATH=" + jdk + "/bin", c.env}}
		var warning, localIP string
		err := w.Check(t.Context(), func(msg string, args ...any) { warning += fmt.Sprint(msg, args) })
		require.NoError(t, err, "%+v", c)
		if c.warning == "" {
			assert.Empty(t, warning, "%+v", c)
		}
		assert.Contains(t, warning, c.warning, "%+v", c)
		cmd, err := w.Executor(launcher.ExecutorSpec{Command: sparkmsg.Command{MainClass: "Main"}})
		require.NoError(t, err)
		for _, entry := range cmd.Env {
			if value, ok := strings.CutPrefix(entry, "SPARK_LOCAL_IP="); ok {
				localIP = value
			}
		}
		assert.Equal(t, c.localIP, localIP, "%+v: SPARK_LOCAL_IP", c)
	}
}

func TestDropMissingPaths(t *testing.T) {
	home, jdk := install(t, "4.3.0")
	env := func(entries ...string) (vars []sparkmsg.EnvVar) {
		for _, entry := range entries {
			name, value, _ := strings.Cut(entry, "=")
			vars = append(vars, sparkmsg.EnvVar{Name: name, Value: value})
		}
		return vars
	}
	usable := env("JAVA_HOME="+jdk, "SPARK_HOME="+home.Dir, "PATH=/laptop/bin:/bin", "PYSPARK_PYTHON=python3",
		"SPARK_DIST_CLASSPATH="+home.Dir+"/jars/*", "OUTPUT=/laptop/out", "HADOOP_CONF_DIR=")
	missing := env("JAVA_HOME=/laptop", "JAVA_HOME="+home.Dir, "SPARK_CONF_DIR=/laptop/conf", "HOME=/Users/me",
		"PYSPARK_PYTHON=/laptop/python", "SPARK_DIST_CLASSPATH=/laptop/*:/laptop/b")
	kept, dropped := launcher.DropMissingPaths(slices.Concat(missing, usable))
	assert.Equal(t, usable, kept)
	assert.Equal(t, missing, dropped)
}
