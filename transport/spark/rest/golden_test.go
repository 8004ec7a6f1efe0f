package rest

import (
	"encoding/json"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// sample is a recorded request to Spark's master, with its response.
type sample struct {
	method, path, request string
	status                int
	header                map[string]string
	body                  string
}

func readSample(t *testing.T, file string) sample {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	first, rest, _ := strings.Cut(string(text), "\n")
	words := strings.SplitN(strings.TrimPrefix(first, "# "), " ", 3)
	u, err := url.Parse(words[1])
	require.NoError(t, err)
	s := sample{method: words[0], path: u.Path, header: map[string]string{}}
	if len(words) == 3 {
		_, s.request, _ = strings.Cut(words[2], "-d ")
	}
	head, body, ok := strings.Cut(rest, "\n\n")
	require.True(t, ok, "%s: no body", file)
	s.body = strings.TrimSuffix(body, "\n")
	for i, line := range strings.Split(head, "\n") {
		if i == 0 {
			s.status, err = strconv.Atoi(strings.Fields(line)[1])
			require.NoError(t, err)
			continue
		}
		name, value, _ := strings.Cut(line, ": ")
		s.header[name] = value
	}
	return s
}

// differs lists the samples that this server deliberately answers differently, with the reason.
var differs = map[string]string{
	"3.5.9/rest_clear_get":       "3.5.9 has no such call; 4.x refuses the method",
	"3.5.9/rest_clear_post":      "3.5.9 has no such call",
	"3.5.9/rest_killall_get":     "3.5.9 has no such call",
	"3.5.9/rest_killall_post":    "3.5.9 has no such call",
	"3.5.9/rest_readyz_get":      "3.5.9 has no such call",
	"3.5.9/rest_readyz_post":     "3.5.9 has no such call",
	"3.5.9/standby_rest_clear":   "3.5.9 has no such call",
	"3.5.9/standby_rest_killall": "3.5.9 has no such call",
	"3.5.9/standby_rest_readyz":  "3.5.9 has no such call",
	"3.5.9/standby_rest_status":  "a standby gives the leader's answer or 503",
	"3.5.9/rest_create_noname":   "3.5.9 requires spark.app.name",
	"3.5.9/rest_v1_sub":          "4.x lists more calls",
}

// Each request gets the same status, content type and body as from Spark's master, except that a 400 has a reason in
// place of a stack trace (G-70).
func TestResponsesMatchRecordings(t *testing.T) {
	files, err := filepath.Glob("testdata/*/*rest_*.txt")
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(files), 55)
	compared := 0
	for _, file := range files {
		release := filepath.Base(filepath.Dir(file))
		name := release + "/" + strings.TrimSuffix(filepath.Base(file), ".txt")
		if differs[name] != "" {
			continue
		}
		compared++
		t.Run(name, func(t *testing.T) {
			s := readSample(t, file)
			f := &fake{}
			f.answerAs(t, s)
			if s.request == "" && strings.HasSuffix(name, "standby_rest_create") {
				s.request = minimal // it was not recorded
			}
			opts := options(f)
			opts.SparkVersion = release
			resp, body := ask(t, NewHandler(opts), s.method, s.path, s.request)
			assert.Equal(t, s.status, resp.StatusCode, "status")
			assert.Equal(t, s.header["Content-Type"], resp.Header.Get("Content-Type"), "content type")
			if !strings.Contains(s.body, "Malformed request: ") {
				assert.Equal(t, s.body, body)
				if length := s.header["Content-Length"]; length != "" {
					assert.Equal(t, length, strconv.Itoa(len(body)), "Content-Length")
				}
				return
			}
			got, want := message(t, body), message(t, s.body)
			if i := strings.Index(want, "Exception: "); !strings.HasPrefix(got, want[:i+len("Exception: ")]) {
				t.Errorf("message %q\nwant the prefix of %q", got, want)
			}
			assert.NotContains(t, got, "\n\t", "the message contains a stack trace")
			assert.NotContains(t, got, ".scala:")
		})
	}
	assert.GreaterOrEqual(t, compared, 45, "samples compared")
}

// answerAs makes the backend return the results that the sample shows.
func (f *fake) answerAs(t *testing.T, s sample) {
	t.Helper()
	var a struct {
		Success                                                              bool
		Message, SubmissionID, DriverState, WorkerID, WorkerHostPort, Action string
	}
	require.NoError(t, json.Unmarshal([]byte(s.body), &a))
	if strings.Contains(a.Message, "Current state is not alive: STANDBY") {
		f.err = &NotAliveError{State: "STANDBY"}
		return
	}
	f.submit = Submitted{ID: a.SubmissionID, Success: a.Success, Message: a.Message}
	f.killed = Killed{Success: a.Success, Message: a.Message}
	f.status = DriverStatus{
		Found: a.Success, State: a.DriverState, WorkerID: a.WorkerID, WorkerHostPort: a.WorkerHostPort,
	}
}

func message(t *testing.T, body string) string {
	t.Helper()
	var a struct{ Message string }
	require.NoError(t, json.Unmarshal([]byte(body), &a), body)
	return a.Message
}

// A submission starts the same driver as on Spark's master, except for the list of masters (S12) and the order of
// properties, which Spark takes from a hash table.
func TestDriverCommandsMatchRecordings(t *testing.T) {
	for _, release := range []string{"3.5.9", "4.3.0"} {
		s := readSample(t, "testdata/"+release+"/rest_create_ok.txt")
		f := &fake{submit: Submitted{ID: "driver-1", Success: true}}
		resp, body := ask(t, NewHandler(options(f)), s.method, s.path, s.request)
		require.Equal(t, 200, resp.StatusCode, body)
		text, err := os.ReadFile("testdata/" + release + "/driver_cmdline.txt")
		require.NoError(t, err)
		words := strings.Split(strings.TrimSpace(string(text)), "\n")
		d := f.submitted[0].Description
		assert.EqualValues(t, 500, d.Mem, release)
		assert.EqualValues(t, 1, d.Cores, release)
		assert.False(t, d.Supervise, "%s: the driver is supervised", release)
		assert.Empty(t, d.JarURL, release)
		assert.Nil(t, d.Graph, release)
		// java -cp PATH -Xmx500M OPTIONS... WRAPPER WORKER_URL USER_JAR ARGUMENTS...
		split := 0
		for i, w := range words {
			if w == d.Command.MainClass {
				split = i
			}
		}
		require.NotZero(t, split, "%s: main class %s is not in the recorded command", release, d.Command.MainClass)
		// Spark's master does not pass spark.master to SparkSubmit; see SparkSubmitOptions.
		got, named := strings.CutPrefix(strings.Join(d.Command.Arguments[2:], "\n"),
			"org.apache.spark.deploy.SparkSubmit"+"\n-c\nspark.app.name=RestApp\n-c\nspark.master="+cluster)
		require.True(t, named,
			"%s: the arguments do not begin with the name and the master: %q", release, d.Command.Arguments)
		assert.Equal(t, strings.Join(words[split+3:], "\n"),
			"org.apache.spark.deploy.SparkSubmit"+"\n-c\nspark.app.name=RestApp"+got,
			release)
		assert.Equal(t, []string{"{{WORKER_URL}}", "{{USER_JAR}}"}, d.Command.Arguments[:2], release)
		compareOptions(t, release, d.Command.JavaOpts, words[4:split])
		want := map[string]string{"SPARK_SAMPLE": "1", "PYSPARK_PYTHON": "/usr/bin/python3"}
		for _, e := range d.Command.Environment {
			assert.Equal(t, want[e.Name], e.Value, "%s: variable %s", release, e.Name)
			delete(want, e.Name)
		}
		assert.Empty(t, want, "%s: variables missing", release)
	}
}

func compareOptions(t *testing.T, release string, got, want []string) {
	t.Helper()
	left := map[string]int{}
	for i, o := range want {
		if strings.HasPrefix(o, "-Dspark.master=") {
			o = "-Dspark.master=" + cluster
		}
		left[o]++
		if !strings.HasPrefix(o, "-Dspark.") {
			require.Less(t, i, len(got), "%s: option %s is missing", release, o)
			assert.Equal(t, o, got[i], "%s: option %d", release, i)
		}
	}
	for _, o := range got {
		left[o]--
	}
	for o, n := range left {
		assert.Zero(t, n, "%s: option %s: recorded count minus ours", release, o)
	}
}

func TestInvalidErrorMessage(t *testing.T) {
	var err error = &InvalidError{Reason: "no."}
	var invalid *InvalidError
	assert.ErrorAs(t, err, &invalid)
	assert.Regexp(t, "^Malformed request: "+regexp.QuoteMeta(protocolException), err.Error())
}
