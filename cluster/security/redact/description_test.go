package redact

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/sparkmsg"
)

const (
	authSecret = `HUSH "the" secret`
	jwsKey     = "HUSH-the-key-of-the-filter"
	jwsOption  = "-Dspark.org.apache.spark.ui.JWSFilter.param.secretKey="
	removed    = "-D" + removedProperty
)

var secured = New(Options{Authenticate: true, Credentials: map[string]string{
	"spark.authenticate.secret": authSecret, "jws": jwsKey, "store": "changeit", "unset": "",
}})

// throughLog strips a driver's command, checks the stored bytes and returns the command that a worker receives.
func throughLog(t *testing.T, r *Redactor, version sparkmsg.WireVersion, c sparkmsg.Command) sparkmsg.Command {
	t.Helper()
	d := &sparkmsg.DriverDescription{Command: c}
	require.NoError(t, d.Bind(version))
	reparse := func(d *sparkmsg.DriverDescription) (*sparkmsg.DriverDescription, []byte) {
		payload, err := d.MarshalPayload()
		require.NoError(t, err)
		parsed, err := sparkmsg.ParseDriverDescription(payload)
		require.NoError(t, err)
		assert.Equal(t, d.Command, parsed.Command)
		return parsed, payload
	}
	d, _ = reparse(d)
	d, stored := reparse(r.StripDriver(d))
	assert.NotContains(t, string(stored), "HUSH", "a credential is stored: %q", d.Command)
	if r == secured {
		assert.NotContains(t, string(stored), "changeit", "a credential is stored: %q", d.Command)
	}
	r.RestoreDriver(d)
	d, _ = reparse(d)
	return d.Command
}

func TestDriverOptions(t *testing.T) {
	const same, extra = "same", "-Dspark.driver.extraJavaOptions="
	for _, c := range []struct {
		r            *Redactor
		option, want string
	}{
		{nil, "-Dspark.authenticate.secret=HUSH and\nHUSH", removed},
		{nil, "-Dspark.ssl.rpc.keyStorePassword=HUSH", removed},
		{nil, "-Dspark.ssl.standalone.keyPassword=HUSH", removed},
		{nil, "spark.authenticate.secret=HUSH HUSH", removedProperty},
		{nil, extra + "-Da=1 -Dspark.authenticate.secret=HUSH -Db=2", extra + "-Da=1 " + removed + " -Db=2"},
		{nil, extra + `-Dspark.authenticate.secret="HUSH \" HUSH" -Db=2`, extra + removed + " -Db=2"},
		{nil, extra + `'-Dspark.authenticate.secret=HUSH HUSH' -Dspark.ssl.rpc.keyPassword=HUSH`,
			extra + "'" + removed + "' " + removed},
		{nil, "-Dspark.ssl.keyStorePassword=own", same},
		{nil, "-Dspark.executorEnv._SPARK_AUTH_SECRET=own", same},
		{secured, "-Dspark.authenticate.secret=" + authSecret, removed},
		{secured, "-Dspark.executorEnv._SPARK_AUTH_SECRET=HUSH", removed},
		{secured, "-Dspark.ssl.keyStorePassword=HUSH", removed},
		{secured, "-Dspark.ssl.keyStorePassword=changeit", same},
		{secured, "-Dspark.ssl.ui.keyStorePassword=changeit", same},
		{secured, "-Dspark.ssl.ui.keyStorePassword=own", same},
		{secured, jwsOption + jwsKey + "=", same},
		{secured, jwsOption + "own", same},
		{secured, "-Dmy.copy=x" + authSecret + "y", same},
		{secured, "-Dspark.hadoop.fs.s3a.secret.key=own", same},
		{secured, "-Dstolen={{raftmaster:jws}}", "-Dstolen={{raftmaster-jws}}"},
	} {
		want := []string{strings.Replace(c.want, same, c.option, 1)}
		for _, version := range []sparkmsg.WireVersion{sparkmsg.WireB, sparkmsg.WireE} {
			got := throughLog(t, c.r, version, sparkmsg.Command{
				MainClass: "Main", JavaOpts: []string{c.option}, Arguments: []string{c.option},
			})
			assert.Equal(t, want, got.JavaOpts, "%q", c.option)
			assert.Equal(t, want, got.Arguments, "%q", c.option)
		}
	}
}

func TestDriverEnvironment(t *testing.T) {
	for _, c := range []struct {
		r       *Redactor
		v, want [2]string
	}{
		{nil, [2]string{"_SPARK_AUTH_SECRET", "own"}, [2]string{"_SPARK_AUTH_SECRET", "own"}},
		{nil, [2]string{"OPTS", "-Dspark.authenticate.secret=HUSH -Db=2"}, [2]string{"OPTS", removed + " -Db=2"}},
		{secured, [2]string{"_SPARK_AUTH_SECRET", "HUSH"}, [2]string{removedVariable, ""}},
		{secured, [2]string{"_SPARK_SSL_RPC_KEY_PASSWORD", "HUSH"}, [2]string{removedVariable, ""}},
		{nil, [2]string{"RAFTCTL_TOKEN", "HUSH"}, [2]string{removedVariable, ""}},
		{nil, [2]string{"RAFTCTL_REST_TOKEN", "HUSH"}, [2]string{removedVariable, ""}},
		{secured, [2]string{"COPY", authSecret}, [2]string{"COPY", authSecret}},
	} {
		got := throughLog(t, c.r, sparkmsg.WireE, sparkmsg.Command{
			MainClass: "Main", Environment: []sparkmsg.EnvVar{{Name: c.v[0], Value: c.v[1]}},
		}).Environment[0]
		assert.Equal(t, c.want[0], got.Name, "variable %q", c.v)
		assert.Equal(t, c.want[1], got.Value, "variable %q", c.v)
	}
}

func TestRemovingAVariableKeepsEqualStrings(t *testing.T) {
	got := throughLog(t, secured, sparkmsg.WireE, sparkmsg.Command{
		MainClass: "Main", Arguments: []string{"spark"}, Environment: []sparkmsg.EnvVar{
			{Name: "USER", Value: "spark"}, {Name: "_SPARK_SSL_RPC_KEY_PASSWORD", Value: "spark"},
		},
	})
	assert.Equal(t, "spark", got.Arguments[0])
	assert.Equal(t, "spark", got.Environment[0].Value)
	assert.Equal(t, removedVariable, got.Environment[1].Name)
}

// A Spark 3 driver passes all of spark.ssl.* to its executors, which use none of the passwords.
func TestApplicationLosesAllPasswords(t *testing.T) {
	d := &sparkmsg.ApplicationDescription{Command: sparkmsg.Command{JavaOpts: []string{
		"-Dspark.ssl.keyPassword=HUSH", "-Dspark.ssl.ui.keyPassword=HUSH", "-Dspark.ssl.keyStore=/k", "-Dmy.secret=own",
	}}}
	Default.StripApplication(d)
	want := []string{removed, removed, "-Dspark.ssl.keyStore=/k", "-Dmy.secret=own"}
	assert.Equal(t, want, d.Command.JavaOpts)
}

// No text makes the master insert a credential that the submitter did not send.
func FuzzStrip(f *testing.F) {
	f.Add(`a "-Dspark.authenticate.secret=x\" y" {{raftmaster:jws}}`, true)
	f.Add(`spark.ssl.keyPassword='\`, false)
	f.Fuzz(func(t *testing.T, s string, whole bool) {
		got := secured.restore.Replace(secured.strip(s, whole, secured.removesFromDriver))
		if !strings.Contains(s, jwsKey) {
			assert.NotContains(t, got, jwsKey, "input %q", s)
		}
	})
}
