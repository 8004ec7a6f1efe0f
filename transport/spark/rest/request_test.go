package rest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/sparkmsg"
)

// Every invalid request gets a 400 that starts like Spark's and gives the reason.
func TestInvalidRequests(t *testing.T) {
	with := func(from, to string) string { return strings.Replace(minimal, from, to, 1) }
	prop := func(p string) string { return with(`"sparkProperties":{}`, `"sparkProperties":{`+p+`}`) }
	validation := "Malformed request: " + protocolException +
		": Validation of message CreateSubmissionRequest failed!\n"
	for _, c := range []struct{ name, body, first, reason string }{
		{"empty", "", "Malformed request: " + inputException + ": No content to map due to end-of-input", ""},
		{"blank", " \n", "Malformed request: " + inputException + ": No content to map due to end-of-input", ""},
		{"no JSON", "{bad", "Malformed request: " + parseException + ": ", "at byte 2"},
		{"cut off", minimal[:40], "Malformed request: " + parseException + ": ", ""},
		{"two values", minimal + minimal, "Malformed request: " + parseException + ": ", ""},
		{"list", "[]", "Malformed request: " + missingException + ": Action field not found in JSON:", ""},
		{"null", "null", "Malformed request: " + missingException + ": Action field not found in JSON:", ""},
		{"no action", `{"a":"hunter2"}`, "Malformed request: " + missingException + ": Action field not found in JSON:",
			""},
		{"other action", with("CreateSubmissionRequest", "ErrorResponse"),
			"Received message of unexpected type ErrorResponse.", ""},
		{"unknown action", with("CreateSubmissionRequest", "Nonsense"), "Received message of unexpected type Nonsense.",
			""},
		{"no version", with(`"clientSparkVersion":"4.3.0",`, ""), validation, "'clientSparkVersion' is missing"},
		{"no resource", with(`"appResource":"file:/a.jar",`, ""), validation, "'appResource' is missing"},
		{"null resource", with(`"file:/a.jar"`, "null"), validation, "'appResource' is missing"},
		{"no class", with(`"mainClass":"a.Main",`, ""),
			"Malformed request: " + missingException + ": Main class is missing.", ""},
		{"no properties", with(`,"sparkProperties":{}`, ""), validation, "'sparkProperties' is missing"},
		{"class is a list", with(`"a.Main"`, "[]"), "Malformed request: " + inputException,
			"'mainClass' must be a string"},
		{"properties are a list", with(`"sparkProperties":{}`, `"sparkProperties":[]`),
			"Malformed request: " + inputException, "must be an object"},
		{"property is a list", prop(`"a":[]`), "Malformed request: " + inputException, `"a"`},
		{"property is null", prop(`"a":null`), "Malformed request: " + inputException, `"a"`},
		{"NUL", prop(`"a":"\u0000"`), "Malformed request: " + inputException, "NUL"},
		{"NUL in a name", prop(`"a\u0000":"b"`), "Malformed request: " + inputException, "NUL"},
		{"NUL in the class", with("a.Main", `a\u0000`), "Malformed request: " + inputException, "NUL"},
		{"NUL in an argument", with("{", `{"appArgs":["\u0000"],`), "Malformed request: " + inputException, "NUL"},
		{"args are a text", with("{", `{"appArgs":"x",`), "Malformed request: " + inputException, "must be a list"},
		{"arg is null", with("{", `{"appArgs":["a",null],`), "Malformed request: " + inputException, "element 1"},
		{"supervise", prop(`"spark.driver.supervise":"yes"`), validation,
			"'spark.driver.supervise' expected boolean value: actual was 'yes'"},
		{"cores", prop(`"spark.driver.cores":"abc"`), validation, "'spark.driver.cores' expected numeric value"},
		{"half a core", prop(`"spark.driver.cores":"0.5"`), validation, "expected numeric value"},
		{"negative cores", prop(`"spark.driver.cores":"-1"`), validation, "expected numeric value"},
		{"max cores", prop(`"spark.cores.max":"many"`), validation, "'spark.cores.max' expected numeric value"},
		{"memory", prop(`"spark.driver.memory":"1 g"`), validation, "'spark.driver.memory' expected memory value"},
		{"executor memory", prop(`"spark.executor.memory":"1x"`), validation,
			"'spark.executor.memory' expected memory value"},
		{"too much memory", prop(`"spark.driver.memory":"9999999999p"`), validation, "expected memory value"},
		{"memory in bytes", prop(`"spark.driver.memory":"1024"`), validation, "counts bytes"},
		{"half a GPU", prop(`"spark.driver.resource.gpu.amount":"0.5"`), validation, "expected whole number value"},
		{"GPU without amount", prop(`"spark.driver.resource.gpu.vendor":"x"`), validation,
			"You must specify an amount for gpu"},
	} {
		f := &fake{}
		resp, body := ask(t, NewHandler(options(f)), "POST", base+"/create", c.body)
		text := message(t, body)
		assert.Equal(t, 400, resp.StatusCode, c.name)
		assert.Regexp(t, "^"+regexp.QuoteMeta(c.first), text, c.name)
		assert.Contains(t, text, c.reason, c.name)
		assert.Empty(t, f.calls, c.name)
		assert.NotContains(t, text, "hunter2", "%s: the response echoes the request", c.name)
	}
}

// A submission that is too large to store is rejected before its description is built, whether it has one long string
// or many short ones.
func TestOversizedSubmission(t *testing.T) {
	for name, body := range map[string]string{
		"one text": strings.Replace(minimal, "a.Main", strings.Repeat("x", sparkmsg.MaxPayload), 1),
		"many arguments": strings.Replace(minimal, "{",
			`{"appArgs":[""`+strings.Repeat(`,""`, sparkmsg.MaxPayload/3)+`],`, 1),
		"many properties": strings.Replace(minimal, `"sparkProperties":{}`,
			`"sparkProperties":{`+manyPairs(sparkmsg.MaxPayload/11)+`}`, 1),
		"many variables": strings.Replace(minimal, "{",
			`{"environmentVariables":{`+manyPairs(sparkmsg.MaxPayload/11)+`},`, 1),
	} {
		_, err := decodeRequest([]byte(body))
		assert.ErrorContains(t, err, "at most 524288 are allowed", name)
	}
	_, err := decodeRequest([]byte(strings.Replace(minimal, "a.Main", strings.Repeat("x", sparkmsg.MaxPayload/2), 1)))
	assert.NoError(t, err)
}

// manyPairs returns n JSON object members with empty values.
func manyPairs(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, `,"%06d":""`, i)
	}
	return b.String()[1:]
}

// Scalars are coerced to strings, as in Jackson, and optional fields may be missing or null.
func TestCoercion(t *testing.T) {
	req, err := decodeRequest([]byte(`{"action":"CreateSubmissionRequest","clientSparkVersion":4,
		"appResource":"","mainClass":"","appArgs":[1,true,"x"],
		"sparkProperties":{"spark.driver.cores":2,"spark.driver.supervise":true,"big":12345678901234567890},
		"environmentVariables":null}`))
	require.NoError(t, err)
	assert.Equal(t, "4", req.ClientSparkVersion)
	assert.Equal(t, []string{"1", "true", "x"}, req.AppArgs)
	assert.Equal(t, "2", req.SparkProperties["spark.driver.cores"])
	assert.Equal(t, "true", req.SparkProperties["spark.driver.supervise"])
	assert.Equal(t, "12345678901234567890", req.SparkProperties["big"])
	assert.Nil(t, req.EnvironmentVariables)
}

// The units are those of util/Utils.scala. A number without a unit counts bytes.
func TestParseMemoryMB(t *testing.T) {
	for in, want := range map[string]int32{
		"1g": 1024, "500m": 500, "1024k": 1, "1GB": 1024, " 2T ": 2 << 20, "1048576": 1, "1048575": 0, "10b": 0, "0": 0,
	} {
		got, err := ParseMemoryMB(in)
		require.NoError(t, err, "%q", in)
		assert.Equal(t, want, got, "%q", in)
	}
	for _, in := range []string{"", "g", "1.5g", "-1g", "1 g", "1x", "9999999999999999999", "9999999p", "4096t"} {
		got, err := ParseMemoryMB(in)
		assert.Error(t, err, "%q: %d", in, got)
	}
}

func TestSplitCommand(t *testing.T) {
	for in, want := range map[string][]string{
		"":                 nil,
		"  ":               nil,
		"a  b\tc\nd":       {"a", "b", "c", "d"},
		`-Da="b c" d`:      {"-Da=b c", "d"},
		`'a "b' "c 'd"`:    {`a "b`, "c 'd"},
		`a\b "c\"d" 'e\f'`: {`a\b`, `c"d`, `e\f`},
		`"" ''`:            {"", ""},
		`"open`:            {"open"},
		`"ends with \`:     {"ends with "},
	} {
		assert.Equal(t, want, SplitCommand(in), "%q", in)
	}
}

// Any body yields either a valid driver description or the message of a 400.
func FuzzDecodeRequest(f *testing.F) {
	files, err := filepath.Glob("testdata/*/rest_create_*.txt")
	require.NoError(f, err)
	require.GreaterOrEqual(f, len(files), 20)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(f, err)
		line, _, _ := strings.Cut(string(text), "\n")
		_, body, _ := strings.Cut(line, "-d ")
		f.Add([]byte(body))
	}
	f.Add([]byte(minimal))
	f.Add([]byte(submission("4.1.0", map[string]string{"spark.driver.resource.gpu.amount": "1",
		"spark.driver.extraJavaOptions": `-Da="b c`}, map[string]string{"A": "{{B}}"})))
	h := NewHandler(options(&fake{}))
	f.Fuzz(func(t *testing.T, body []byte) {
		req, err := decodeRequest(body)
		if err == nil {
			d, derr := h.describe(req)
			if err = derr; err == nil {
				assert.GreaterOrEqual(t, d.Mem, int32(1))
				require.GreaterOrEqual(t, d.Cores, int32(0))
				assert.GreaterOrEqual(t, len(d.Command.Arguments), 3)
				return
			}
		}
		var r *requestError
		require.ErrorAs(t, err, &r)
		assert.NotContains(t, r.text, "\n\t")
	})
}
