package logcause

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	wrapper = "Exception in thread \"main\" java.lang.reflect.InvocationTargetException\n\tat a.B.c(B.java:1)\n"
	noise   = "26/01/02 03:04:05 WARN Client: retrying\na.E: x\nCaused by: java.net.ConnectException: y\n"
	frames  = tracebackHead + "\n  File \"/app.py\", line 4, in <module>\n    main()\n"
)

func TestOfJVM(t *testing.T) {
	for _, c := range []struct{ log, want string }{
		{noise + wrapper + "Caused by: a.Outer: x\nCaused by: a.Inner: no rows\n" + noise, "a.Inner: no rows"},
		{noise + mainThread + "a.ClassNotFoundException: a.Main\n", "a.ClassNotFoundException: a.Main"},
		{wrapper + "Caused by: a.E: Cannot run py: error=2\nCaused by: a.E: error=2\n", "a.E: Cannot run py: error=2"},
		{"Unrecognized option: -x\n", "Unrecognized option: -x"},
		{"26/01/02 03:04:05 INFO A: b\n", ""},
	} {
		assert.Equal(t, c.want, OfJVM(c.log), c.log)
	}
}

func TestOfScript(t *testing.T) {
	const py4j = "py4j.protocol.Py4JJavaError: An error occurred while calling o1.load.\n: a.E: no table"
	const inFunction = tracebackHead + "\n  File \"/app.py\", line 2, in load\n    f()\n"
	const closing = "INFO:py4j.clientserver:Closing down clientserver connection\n"
	for _, c := range []struct {
		status       int
		stdout, want string
	}{
		{1, "rows\n" + frames + "ValueError: bad\nbye\n", "1: ValueError: bad\n" + frames + "ValueError: bad"},
		{1, frames + "a.Error: failed\n: a.Aborted: " + frames + "KeyError: 1\n\tat a.B\n",
			"1: KeyError: 1\n" + frames + "KeyError: 1"},
		{1, frames + py4j + "\n\tat a.B\n", "1: a.E: no table\n" + frames + py4j},
		{1, "  File \"/app.py\", line 1\n    (\nSyntaxError: never closed\n", "1: SyntaxError: never closed"},
		{2, "usage: app.py\napp.py: error: no date\n", "2: app.py: error: no date"},
		{7, frames + "ValueError: handled\n", "7"},
		{1, "", "1"},
		{1, "ERROR:root:retrying\n" + frames + "E: handled\nno input\n" + closing, "1: no input"},
		{1, inFunction + "E: handled\nno input\n", "1: no input"},
		{1, frames + "E: handled\n" + strings.Repeat("row\n", 50) + "no input\n", "1: no input"},
		{2, frames + "E: handled\napp.py: error: no date\n", "2: app.py: error: no date"},
		{1, "ERROR:root:giving up\n" + frames + "E: bad\n" + closing, "1: E: bad\n" + frames + "E: bad"},
		{1, "ERROR:root:giving up\n" + frames + "E: bad;\n'Project\n+- Range\n", "1: E: bad;\n" + frames + "E: bad;"},
		{1, `{"level": "ERROR"}` + "\n" + frames + "E: bad\nbye\n", "1: E: bad\n" + frames + "E: bad"},
	} {
		got := OfScript(c.status, c.stdout)
		assert.Equal(t, "script exited with status "+c.want, got)
		assert.Equal(t, c.status, DescribedStatus("a.E: "+got+" script exited with status 9"), "%q", got)
	}
}

func TestScriptStatus(t *testing.T) {
	const exit = "Caused by: org.apache.spark.SparkUserAppException: User application exited with "
	for log, want := range map[string]int{wrapper: 0, exit + "1\n" + exit + "137\n": 137} {
		assert.Equal(t, want, ScriptStatus(log))
	}
}

func FuzzCauses(f *testing.F) {
	f.Add(wrapper + noise + frames + "E: x\n: y")
	f.Add(frames + strings.Repeat("  frame\n", 1000) + strings.Repeat("é", 1000))
	f.Fuzz(func(t *testing.T, log string) {
		line := OfJVM(log)
		assert.NotContains(t, line, "\n")
		assert.LessOrEqual(t, len(line), maxLineBytes)
		text := OfScript(1, log)
		require.LessOrEqual(t, len(text), 2*maxTracebackBytes, "%q", text)
		assert.Equal(t, 1, DescribedStatus(text), "%q", text)
	})
}
