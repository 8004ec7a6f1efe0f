package launcher_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/security/redact"
	"raftmaster/cluster/worker/launcher"
	"raftmaster/cluster/worker/launcher/launchertest"
	"raftmaster/transport/spark/sparkmsg"
)

// The error identifies the invalid string without quoting its value.
func TestInvalidStringsAreRejected(t *testing.T) {
	home, jdk := install(t, "4.3.0")
	w := &launcher.Worker{Home: home, Env: []string{"JAVA_HOME=" + jdk}}
	const bad = "hidden\x00rest"
	type command = sparkmsg.Command
	env := func(name, value string) command {
		return command{Environment: []sparkmsg.EnvVar{{Name: name, Value: value}}}
	}
	for want, s := range map[string]launcher.ExecutorSpec{
		"argument 2 has a NUL byte":               {Command: command{Arguments: []string{"a", bad}}},
		`java option "-Dx" has a NUL byte`:        {Command: command{JavaOpts: []string{"-Dx=" + bad}}},
		"java option number 4 has a NUL byte":     {Command: command{JavaOpts: []string{bad}}},
		"java option number 2 has a NUL byte":     {Command: command{ClassPathEntries: []string{bad}}},
		`variable "X" has a NUL byte`:             {Command: env("X", bad)},
		`variable "X\x00Y" has a NUL byte`:        {Command: env("X\x00Y", "1")},
		`invalid environment variable name "X=Y"`: {Command: env("X=Y", "1")},
		`invalid environment variable name ""`:    {Command: env("", "1")},
		`variable "LD_LIBRARY_PATH" has a`:        {Command: command{LibraryPathEntries: []string{bad}}},
		"the working directory has a NUL byte":    {Dir: bad},
		`variable "SPARK_EXECUTOR_DIRS"`:          {LocalDirs: []string{bad}},
		`variable "SPARK_LOG_URL_STDERR"`:         {AppID: bad},
		"the path of java has a NUL byte":         {Command: env("JAVA_HOME", bad)},
		"the command has no main class":           {Command: command{MainClass: "-"}},
		"cannot decode the command's arguments":   {Command: command{Unread: []string{"arguments"}}},
	} {
		switch s.Command.MainClass {
		case "":
			s.Command.MainClass = "Main"
		case "-":
			s.Command.MainClass = ""
		}
		_, err := w.Executor(s)
		require.ErrorContains(t, err, want)
		assert.NotContains(t, err.Error(), "hidden")
	}
	_, err := w.Driver(launcher.DriverSpec{Command: sparkmsg.Command{MainClass: bad}})
	assert.EqualError(t, err, "the main class has a NUL byte")
}

// Commands that execve would reject with E2BIG fail early, with an explanation.
func TestTooLargeCommands(t *testing.T) {
	home, jdk := install(t, "4.3.0")
	w := &launcher.Worker{Home: home, Env: []string{"JAVA_HOME=" + jdk}}
	one := strings.Repeat("x", 32*os.Getpagesize())
	_, err := w.Driver(launcher.DriverSpec{Command: sparkmsg.Command{MainClass: "Main", Arguments: []string{one}}})
	assert.ErrorIs(t, err, launcher.ErrTooLarge)
	if os.Getpagesize() == 4096 {
		assert.ErrorContains(t, err, "argument 1 has 131072 bytes")
	}
	var many []string
	for range 70 {
		many = append(many, one[:len(one)-1])
	}
	_, err = w.Driver(launcher.DriverSpec{Command: sparkmsg.Command{MainClass: "Main", Arguments: many}})
	assert.ErrorIs(t, err, launcher.ErrTooLarge)
	assert.ErrorContains(t, err, "ulimit -s")
	// The largest allowed argument works.
	c, err := w.Driver(launcher.DriverSpec{Command: sparkmsg.Command{MainClass: "Main", Arguments: many[:1]}, Dir: "/"})
	require.NoError(t, err)
	cmd := exec.Command(c.Argv[0], c.Argv[1:]...)
	cmd.Env, cmd.Dir = c.Env, c.Dir
	out, err := cmd.CombinedOutput()
	assert.NoError(t, err, "%s", out)
}

func TestMissingJavaErrorNamesItsSource(t *testing.T) {
	home, jdk := install(t, "3.5.9")
	empty, plain := t.TempDir(), t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(plain, "bin", "java"), 0o755)) // a directory
	locked := t.TempDir()
	require.NoError(t, launchertest.MakeJava(locked))
	require.NoError(t, os.Chmod(filepath.Join(locked, "bin", "java"), 0o644))
	for _, c := range []struct {
		env, command []string
		want         string
	}{
		{[]string{"PATH=/nowhere"}, nil, "no Java found: no java in PATH, and JAVA_HOME is not set"},
		{[]string{"PATH=relative:" + empty, "JAVA_HOME="}, nil, "no Java found"},
		{[]string{"JAVA_HOME=" + empty}, nil, "JAVA_HOME in the worker's environment: stat " + empty + "/bin/java"},
		{[]string{"JAVA_HOME=" + jdk}, []string{empty}, "JAVA_HOME in the command's environment: stat " + empty},
		{[]string{"JAVA_HOME=" + plain}, nil, "not an executable file"},
		{[]string{"JAVA_HOME=" + locked}, nil, "not an executable file"},
		{[]string{"JAVA_HOME=" + jdk}, nil, ""},
		{[]string{"PATH=/nowhere:" + jdk + "/bin"}, nil, ""},
	} {
		w := &launcher.Worker{Home: home, Env: c.env}
		command := sparkmsg.Command{MainClass: "Main"}
		for _, v := range c.command {
			command.Environment = append(command.Environment, sparkmsg.EnvVar{Name: "JAVA_HOME", Value: v})
		}
		_, err := w.Executor(launcher.ExecutorSpec{Command: command})
		if len(c.command) == 0 {
			err := w.Check(t.Context(), func(string, ...any) {})
			assert.Equal(t, c.want == "", err == nil, "%q: whether Check succeeds: %v", c.env, err)
		}
		if c.want == "" {
			assert.NoError(t, err, "%q", c.env)
			continue
		}
		require.ErrorContains(t, err, c.want, "%q", c.env)
		hinted := strings.Contains(err.Error(), "set JAVA_HOME or PATH")
		assert.Equal(t, c.command == nil, hinted, "%q: whether the error has the hint: %v", c.env, err)
	}
}

func TestOptionsFileErrors(t *testing.T) {
	home, jdk := install(t, "3.5.9")
	w := &launcher.Worker{Home: home, Env: []string{"JAVA_HOME=" + jdk}}
	file := filepath.Join(home.Dir, "conf", "java-opts")
	for text, want := range map[string]string{
		"-Da=1\n-Db='open":               "java-opts: unterminated quote",
		`-Da=1\`:                         "trailing backslash",
		strings.Repeat("x", 1<<20) + "y": "more than 1048576 bytes",
	} {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
		_, err := w.Executor(launcher.ExecutorSpec{Command: sparkmsg.Command{MainClass: "Main"}})
		assert.ErrorContains(t, err, want)
	}
}

// Unlike Spark, the header also hides a value that contains a line break.
func TestHeaderHidesSecrets(t *testing.T) {
	home, jdk := install(t, "3.5.9")
	w := &launcher.Worker{Home: home, Env: []string{"JAVA_HOME=" + jdk}}
	options := []string{"-Dmy.password=hunter2", "-Dx=line\nhunter2 token", "-Dmy.secret=hunter2\nhunter2", "-Dshown=1"}
	c, err := w.Driver(launcher.DriverSpec{Command: sparkmsg.Command{MainClass: "Main", JavaOpts: options}})
	require.NoError(t, err)
	assert.NotContains(t, c.LogHeader, "hunter2")
	assert.Contains(t, c.LogHeader, `"-Dmy.password=*********(redacted)"`)
	assert.Contains(t, c.LogHeader, `"-Dshown=1"`)
	assert.Contains(t, strings.Join(c.Argv, " "), "-Dmy.password=hunter2", "the password is missing from the arguments")
	w.Redactor = redact.New(redact.Options{Names: regexp.MustCompile("")}) // everything
	c, err = w.Driver(launcher.DriverSpec{Command: sparkmsg.Command{MainClass: "Main", JavaOpts: options}})
	require.NoError(t, err)
	assert.NotContains(t, c.LogHeader, "shown=1")
}

func TestDriverDoesNotInheritTheClientsAddress(t *testing.T) {
	home, jdk := install(t, "3.5.9")
	w := &launcher.Worker{Home: home, Env: []string{"JAVA_HOME=" + jdk, "SPARK_LOCAL_HOSTNAME=worker"}}
	c, err := w.Driver(launcher.DriverSpec{Command: sparkmsg.Command{MainClass: "Main", Environment: []sparkmsg.EnvVar{
		{Name: "SPARK_LOCAL_HOSTNAME", Value: "client"}, {Name: "SPARK_LOCAL_IP", Value: "client"},
		{Name: "KEPT", Value: "1"},
	}}})
	env := strings.Join(c.Env, " ")
	require.NoError(t, err)
	assert.NotContains(t, env, "=client")
	assert.Contains(t, env, "SPARK_LOCAL_HOSTNAME=worker")
	assert.Contains(t, env, "KEPT=1")
}

func TestAuthenticationWithoutSecret(t *testing.T) {
	home, jdk := install(t, "3.5.9")
	w := &launcher.Worker{
		Home: home, Env: []string{"JAVA_HOME=" + jdk}, Properties: map[string]string{"spark.authenticate": "true"},
	}
	_, err := w.Driver(launcher.DriverSpec{Command: sparkmsg.Command{MainClass: "Main"}})
	assert.ErrorContains(t, err, "spark.authenticate.secret")
}

func TestHomes(t *testing.T) {
	home, _ := install(t, "4.3.0")
	assert.Equal(t, "4.3.0", home.Release)
	assert.Equal(t, "2.13", home.Scala)
	f, err := home.WireVersion()
	require.NoError(t, err)
	assert.Equal(t, sparkmsg.WireE, f)
	_, err = (&launcher.Home{Release: "2.4.8"}).WireVersion()
	assert.ErrorContains(t, err, "2.4.8")
	empty, several, strange := t.TempDir(), t.TempDir(), t.TempDir()
	for dir, jars := range map[string][]string{several: {"spark-core_2.12-3.5.9.jar", "spark-core_2.13-4.3.0.jar"},
		strange: {"spark-core_x.jar"}} {
		for _, jar := range jars {
			require.NoError(t, os.MkdirAll(dir+"/jars", 0o755))
			require.NoError(t, os.WriteFile(dir+"/jars/"+jar, nil, 0o644))
		}
	}
	for dir, want := range map[string]string{
		"":                                 "set SPARK_HOME",
		empty:                              "is not a Spark installation: open",
		several:                            "several Spark releases",
		strange:                            "has no spark-core_SCALA-RELEASE.jar",
		strange + "/jars/spark-core_x.jar": "is not a Spark installation",
		strings.Repeat("x", 300):           "read Spark installation",
	} {
		_, err := launcher.OpenHome(dir)
		assert.ErrorContains(t, err, want, "%q", dir)
	}
	// A link to the spark-class of an unpacked release, as packages install it, and the layout that pip creates.
	bin, venv := t.TempDir(), t.TempDir()
	packaged := filepath.Join(venv, "lib", "python3.11", "site-packages", "pyspark", "jars")
	script := []byte("#!/bin/sh\n")
	require.NoError(t, os.MkdirAll(filepath.Join(home.Dir, "bin"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(home.Dir, "bin", "spark-class"), script, 0o755))
	require.NoError(t, os.Symlink(filepath.Join(home.Dir, "bin", "spark-class"), filepath.Join(bin, "spark-class")))
	require.NoError(t, os.MkdirAll(filepath.Join(venv, "bin"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(venv, "bin", "spark-submit"), script, 0o755))
	require.NoError(t, os.MkdirAll(packaged, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(packaged, "spark-core_2.12-3.5.9.jar"), nil, 0o644))
	for _, c := range []struct {
		dir, env, want string
	}{
		{home.Dir, "SPARK_HOME=/wrong", "4.3.0"}, {"", "SPARK_HOME=" + home.Dir, "4.3.0"},
		{"", "PATH=/x:" + bin, "4.3.0"}, {"", "PATH=" + venv + "/bin", "3.5.9"},
		{"", "PATH=/x", ""}, {"", "SPARK_HOME=" + empty, ""},
	} {
		h, err := launcher.FindHome(c.dir, []string{c.env})
		if c.want == "" {
			assert.Error(t, err, "%+v", c)
			continue
		}
		require.NoError(t, err, "%+v", c)
		assert.Equal(t, c.want, h.Release, "%+v", c)
	}
}
