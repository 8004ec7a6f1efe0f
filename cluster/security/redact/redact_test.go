package redact

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSecretsAreHidden(t *testing.T) {
	r := New(Options{Literals: []string{"literal-secret-77"}, Names: regexp.MustCompile("mine"),
		Strings: regexp.MustCompile(`card \w+`)})
	for _, text := range []string{
		`spark.ssl.keyStorePassword=HUSH1234`,
		`{"spark.authenticate.secret": "HUSH1234"}`,
		`{"args": "{\"password\":\"HUSH1234\",\"a\":1}"}`,
		`password: 'HUSH1234 with words'`,
		`password: 'a''HUSH1234'`,
		`jar="https://user:HUSH1234@host/a.jar"`,
		`https://host/a.jar?X-Amz-Signature=HUSH1234&b=c`,
		`https://host/a.jar?sig=HUSH1234`,
		`Authorization: Bearer HUSH1234.abc`,
		`Authorization: Basic SFVTSDEyMzQ6SFVTSDEyMzQ= HUSH`,
		`--token HUSH1234 --port 7`,
		`-Dfs.s3a.access.key=HUSH1234`,
		"x\n-----BEGIN RSA PRIVATE KEY-----\nHUSH1234\n-----END RSA PRIVATE KEY-----\ny",
		"-----BEGIN PRIVATE KEY-----\nHUSH1234, cut off",
		`see literal-secret-77 HERE`,
		`AWS_SECRET_ACCESS_KEY=HUSH1234`,
		`api_key = HUSH1234`,
		`jdbc:sqlserver://db:1433;user=me;password=a,HUSH1234;x=y`,
		`Server=db;Uid=me;Pwd=a\HUSH1234`,
		`jdbc:oracle:thin:scott/HUSH1234@db:1521/x`,
		`jdbc:mysql://me:a@HUSH1234@db/x`,
		`s3a://KEY:a/HUSH1234@bucket/a.jar`,
		`https://h:443/a.jar,https://me:HUSH1234@h/b.jar`,
		`https://HUSH1234@github.com/a.jar`,
		`DefaultEndpointsProtocol=https;AccountName=a;AccountKey=HUSH1234==`,
		`fs.azure.sas.box.a.blob.core.windows.net=HUSH1234`,
		`sv=2024-11-04&sig=HUSH1234`,
		`AZURE_STORAGE_KEY=HUSH1234`,
		`run --db-password 'HUSH1234 HUSH1234'`,
		`run --db-pass HUSH1234`,
		`DB_PASS=HUSH1234`,
		`error="start: password=\"HUSH1234 HUSH1234\""`,
		`paid by card HUSH1234`,
		`{"@message":"paid by card HUSH1234"}`,
		`failed: -Dspark.mine.id=HUSH1234`,
		`spark.hadoop.fs.azure.account.key.a.dfs.core.windows.net=HUSH1234+/x==`,
		`spark.io.encryption.key: HUSH1234`,
		`[WARN] x: api-key="HUSH1234 and \"HUSH1234\" more"`,
		// A value that is shown can contain another name.
		`credentials.path=https://h/?token_file=a&token=HUSH1234`,
		`token_file: "a, secret: 'HUSH1234'"`,
		`run --use-token --password HUSH1234`,
		`spark.driver.extraJavaOptions=-Dspark.mine.id=HUSH1234`,
		// The text after token= looks like a value that includes the password's name and opening quote.
		`url="https://h/?token=" password="HUSH1234"`,
		`credentials_file='https://h/?token=a',password='my HUSH1234'`,
		// \' opens no quote, so this is no harmless flag. Showing such values would take quadratic time.
		`token=\'--HUSH1234`,
	} {
		got := r.Text(text)
		assert.NotContains(t, got, "HUSH1234", "input %q", text)
		assert.NotContains(t, got, "SFVTSDEy", "input %q", text)
		assert.NotContains(t, got, "literal-secret", "input %q", text)
		assert.Contains(t, got, Mark, "input %q", text)
	}
	assert.Equal(t, Mark, r.Text("AKIAABCDEFGHIJKLMNOP"), "an access key ID")
}

func TestNonSecretsAreKept(t *testing.T) {
	r := New(Options{Literals: []string{"short", "password"}})
	for _, text := range []string{
		`{"token_file": "/etc/raftmaster/tokens"}`, `--token-file /etc/tokens`, `raftmaster_auth_failures_total 3`,
		`http://a:8080/v1/status`, `worker-1 registered`, `{"token": null, "tokens": 3, "secret": ""}`, `short`,
		`took over in term 7: no word`, `spark://Worker@host:7078`, `spark://Worker@[::1]:7078`,
		`abfss://box@a.dfs.core.windows.net/x`, `hdfs://nn:8020/jobs/a@b.jar`, `basic analytics`, `my-token job`,
		`wrong secret: check spark.authenticate.secret`, `wrong password`, `export RAFTCTL_TOKEN=$(cat token)`,
		`use --token --verbose`, `Kansas=state`, `["password=", "x"]`,
	} {
		assert.Equal(t, text, r.Text(text))
	}
}

func TestJSONStaysJSON(t *testing.T) {
	in := map[string]any{"a.password": "HUSH\"12\\34", "b": []any{"x token=HUSH1234", 7.0},
		"my_token": map[string]any{"c": "d"}, "tokens": []any{"a"},
		"nested": `{"secret":"HUSH1234"}`, "u": "https://u:HUSH1234@h/", "secret_given": true}
	for _, indent := range []string{"", "  "} {
		data, err := json.MarshalIndent(in, "", indent)
		require.NoError(t, err)
		text := Default.Text(string(data))
		var out map[string]any
		require.NoError(t, json.Unmarshal([]byte(text), &out), text)
		assert.NotContains(t, text, "HUSH")
		require.Len(t, out, len(in), "other fields changed: %s", text)
		assert.Equal(t, true, out["secret_given"], "other fields changed: %s", text)
	}
}

func TestValue(t *testing.T) {
	r := Default
	for _, c := range [][3]string{{"spark.ssl.trustStorePassword", "x", Mark}, {"spark.credentialFile", "/x", "/x"},
		{"spark.url", "http://h?token=x", Mark}, {"fs.azure.account.key.a.blob.core.windows.net", "x", Mark},
		{"spark.master.rest.port", "6066", "6066"},
		{"spark.jars", "https://u:p@h/a.jar", "https://" + Mark + "@h/a.jar"}, {"spark.secret", "", ""}} {
		assert.Equal(t, c[2], r.Value(c[0], c[1]), "%s=%s", c[0], c[1])
	}
}

func TestLiteralsAreHiddenInJSON(t *testing.T) {
	secret := "a\"b\\c<d>&e\tf"
	for _, escapeHTML := range []bool{false, true} {
		var b strings.Builder
		enc := json.NewEncoder(&b)
		enc.SetEscapeHTML(escapeHTML)
		require.NoError(t, enc.Encode(map[string]string{"command": "run " + secret + " now"}))
		got := New(Options{Literals: []string{secret}}).Text(b.String())
		assert.Equal(t, `{"command":"run `+Mark+` now"}`+"\n", got, "input %s", &b)
	}
	assert.Equal(t, "run "+Mark, New(Options{Literals: []string{secret}}).Text("run "+secret), "unescaped literal")
}

func TestArgs(t *testing.T) {
	args := []string{"-Dmy.secret=a=b\nc", "-D=secret=x", "--password", "a b", "--token-file=/f", "--api-key=a b",
		"--conf", "a.password=a b", "--no-password", "--cores", "2", "-Dshown=1", "jdbc:h2://u:p@h",
		"--credentials-path=https://h/?token=a"}
	want := []string{"-Dmy.secret=" + Mark, "-D=secret=" + Mark, "--password", Mark, "--token-file=" + Mark,
		"--api-key=" + Mark, "--conf", "a.password=" + Mark, "--no-password", "--cores", "2", "-Dshown=1",
		"jdbc:h2://" + Mark + "@h", "--credentials-path=https://h/?token=" + Mark}
	assert.Equal(t, want, Default.Args(args))
}

// Output passes through several redactors, such as those of a worker, a master and raftctl.
func TestRedactingTwiceChangesNothing(t *testing.T) {
	once := Default.Text(`password=a --token b https://u:p@h/?sig=c secret="d"`)
	assert.Equal(t, once, Default.Text(once))
}

func TestURL(t *testing.T) {
	for raw, want := range map[string]string{
		"":                                  "",
		"file:/jobs/job.jar":                "file:/jobs/job.jar",
		"/jobs/a@b.jar":                     "/jobs/a@b.jar",
		"hdfs://nn:8020/jobs/a@b.jar":       "hdfs://nn:8020/jobs/a@b.jar",
		"http://[2001:db8::1]:80/a.jar":     "http://[2001:db8::1]:80/a.jar",
		"file:///jobs/job.jar":              "file:///jobs/job.jar",
		"https://host":                      "https://host",
		"https://me:s3cret@host:8443/a.jar": "https://...@host:8443/a.jar",
		"https://me:s3@cret@host/a.jar":     "https://...@host/a.jar",
		"s3a://KEY:s3/cret@bucket/a.jar":    "s3a://...",
		"https://me:s3?cret@host/a.jar":     "https://...",
		"https://host/a.jar?sig=s3cret":     "https://host/a.jar?...",
		"https://host/a.jar#s3cret":         "https://host/a.jar#...",
		"a.jar?s3cret":                      "a.jar?...",
	} {
		assert.Equal(t, want, URL(raw), "URL(%q)", raw)
	}
}

// Text never panics and keeps valid JSON valid.
func FuzzText(f *testing.F) {
	f.Add(`{"password": "a\"b"}`)
	f.Add(`token='x`)
	f.Add("{}\v") // white space to Go, but not to JSON
	f.Fuzz(func(t *testing.T, s string) {
		r := Default
		once := r.Text(s)
		if isJSON(s) && json.Valid([]byte(s)) {
			assert.True(t, json.Valid([]byte(once)), "%q was JSON and became %q", s, once)
		}
		r.Text(once)
	})
}

func TestSparkNamesMatchesSecretsInValues(t *testing.T) {
	names := regexp.MustCompile(SparkNames)
	for value, want := range map[string]bool{
		"postgres://etl:x@db/sales":          true,
		"jdbc:sqlserver://db;UID=etl;PWD=x":  true,
		"jdbc:oracle:thin:etl/x@db":          true,
		"https://x@git.example/lib":          true,
		"Authorization: Bearer x":            true,
		"jdbc:oracle:thin:@//db/sales":       false,
		"abfss://data@account.example/sales": false,
		"spark://Worker@host:7078":           false,
	} {
		assert.Equal(t, want, names.MatchString(value), "match of %q", value)
	}
}
