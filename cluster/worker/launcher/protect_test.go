package launcher_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/security/redact"
	"raftmaster/cluster/worker/launcher"
	"raftmaster/transport/spark/sparkmsg"
)

func TestProtect(t *testing.T) {
	const (
		secret       = "the \"secret\"\\\n#1"
		secretOption = `"-Dspark.authenticate.secret=the \"secret\"\\\n#1"`
	)
	home, jdk := install(t, "4.3.0")
	authenticate := map[string]string{"spark.authenticate": "true", "spark.authenticate.secret": secret}
	for _, c := range []struct {
		name          string
		executor      bool
		properties    map[string]string
		options, args []string
		// visible is the command line after -Xmx, with "@" for the argument file.
		visible, file []string
	}{
		{name: "unsecured", options: []string{"-Dmy.password=x"}, args: []string{"--token", "y"},
			visible: []string{"-Dmy.password=x", "Main", "--token", "y"}},
		{name: "driver", properties: authenticate, args: []string{"a"},
			options: []string{"-Dspark.authenticate=true", "-Dspark.authenticate.secret=x", "-Dmy.password=x", "@own"},
			visible: []string{"-Dspark.authenticate=true", "@own", "@", "Main", "a"},
			file:    []string{`"-Dmy.password=x"`, secretOption}},
		{name: "driver without settings and with a secret argument", properties: authenticate,
			args: []string{"", "--password", "x"}, visible: []string{"@"},
			file: []string{`"-Dspark.authenticate=true"`, secretOption, `"Main"`, `""`, `"--password"`, `"x"`}},
		{name: "driver without TLS settings", visible: []string{"@", "Main"},
			properties: map[string]string{
				"spark.ssl.rpc.enabled": "true", "spark.ssl.keyStore": "/k", "spark.ssl.standalone.keyPassword": "x",
			},
			file: []string{`"-Dspark.ssl.keyStore=/k"`, `"-Dspark.ssl.rpc.enabled=true"`,
				`"-Dio.netty.handler.ssl.defaultEndpointVerificationAlgorithm=NONE"`}},
		{name: "executor", executor: true, properties: authenticate, options: []string{"-Dspark.authenticate=true"},
			visible: []string{"-Dspark.authenticate=true", "Main"}},
		{name: "executor with the node's passwords", executor: true,
			properties: map[string]string{"spark.ssl.keyStore": "/k", "spark.ssl.keyStorePassword": "x"},
			options:    []string{"-Dspark.ssl.useNodeLocalConf=true"},
			visible:    []string{"-Dspark.ssl.keyStore=/k", "-Dspark.ssl.useNodeLocalConf=true", "Main"}},
		{name: "executor with a copy of the secret", executor: true, properties: authenticate,
			options: []string{"-Dcopy=" + secret}, visible: []string{"@", "Main"},
			file: []string{`"-Dcopy=the \"secret\"\\\n#1"`}},
	} {
		w := &launcher.Worker{Home: home, Env: []string{"JAVA_HOME=" + jdk}, Properties: c.properties,
			Redactor: redact.New(redact.Options{Credentials: map[string]string{"secret": secret}})}
		command := sparkmsg.Command{MainClass: "Main", JavaOpts: c.options, Arguments: c.args}
		cmd, err := w.Driver(launcher.DriverSpec{Command: command})
		if c.executor {
			cmd, err = w.Executor(launcher.ExecutorSpec{Command: command})
		}
		require.NoError(t, err)
		cmd = w.Protect(cmd)
		if len(cmd.ArgFile) > 0 {
			cmd.Argv = slices.Insert(cmd.Argv, cmd.ArgFileIndex, "@")
		}
		assert.Equal(t, c.visible, cmd.Argv[slices.Index(cmd.Argv, "-Xmx0M")+1:], "%s: command line", c.name)
		assert.Equal(t, strings.Join(c.file, "\n"), strings.TrimSuffix(string(cmd.ArgFile), "\n"),
			"%s: argument file", c.name)
		assert.NotContains(t, cmd.LogHeader, "#1", "%s: the header shows the secret", c.name)
	}
}

func TestEnvironmentOfASecuredProcess(t *testing.T) {
	home, jdk := install(t, "4.3.0")
	w := &launcher.Worker{Home: home, Env: []string{"JAVA_HOME=" + jdk, "PW=x"}, Properties: map[string]string{
		"spark.authenticate": "true", "spark.authenticate.secret": "größe",
		"spark.ssl.rpc.enabled": "true", "spark.ssl.rpc.keyPassword": "${env:PW}",
	}}
	cmd, err := w.Executor(launcher.ExecutorSpec{Command: sparkmsg.Command{MainClass: "Main"}})
	require.NoError(t, err)
	for _, want := range []string{"_SPARK_AUTH_SECRET=größe", "LC_ALL=C.UTF-8", "_SPARK_SSL_RPC_KEY_PASSWORD=x"} {
		assert.Contains(t, w.Protect(cmd).Env, want)
	}
}

func TestJobsDoNotInheritTheOperatorsToken(t *testing.T) {
	home, jdk := install(t, "4.3.0")
	w := &launcher.Worker{Home: home, Env: []string{"JAVA_HOME=" + jdk, "RAFTCTL_TOKEN=x", "OTHER_TOKEN=y"}}
	cmd, err := w.Executor(launcher.ExecutorSpec{Command: sparkmsg.Command{MainClass: "Main"}})
	require.NoError(t, err)
	env := w.Protect(cmd).Env
	assert.NotContains(t, env, "RAFTCTL_TOKEN=x")
	assert.Contains(t, env, "OTHER_TOKEN=y")
}
