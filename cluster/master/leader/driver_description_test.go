package leader

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

var threeMasters = []sparkmsg.Address{{Host: "a", Port: 7077}, {Host: "b", Port: 7077}, {Host: "c", Port: 7078}}

func TestS12_CompleteMasters(t *testing.T) {
	const all = "spark://a:7077,b:7077,c:7078"
	for url, want := range map[string]string{
		"spark://a:7077":                    all,
		"spark://B:7077":                    all,
		"spark://c:7078,a:7077":             all,
		all:                                 "",
		"spark://c:7078,b:7077,a:7077":      "",
		"spark://a:7077,proxy:1":            "spark://a:7077,proxy:1,b:7077,c:7078",
		"spark://proxy:7077":                "",
		"spark://c:7077":                    "",
		"local[2]":                          "",
		"spark://":                          "",
		"spark://a":                         "",
		"spark://a:7077,b:7077,c:7078,d:99": "",
	} {
		got, changed := completeMasters(url, threeMasters)
		assert.Equal(t, want, got, url)
		assert.Equal(t, want != "", changed, url)
	}
	_, changed := completeMasters("spark://a:7077", threeMasters[:1])
	assert.False(t, changed, "URL of a single-master cluster was changed")
}

// Both RPC and REST submissions get all masters, and nothing else changes.
func TestS12_DriverIsLaunchedWithAllMasters(t *testing.T) {
	one := func(d *sparkmsg.DriverDescription) {
		d.Command.JavaOpts = []string{"-Dspark.app.name=job", "-Dspark.master=spark://b:7077", "-Xmx1g"}
	}
	for name, desc := range map[string]*sparkmsg.DriverDescription{
		"RPC":  bound(t, driverDesc(one), sparkmsg.WireE),
		"REST": driverDesc(one),
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(c *Config) { c.Masters = threeMasters })
			fw := w.joined(1)
			var s DriverSubmission
			w.core.SubmitDriver(DriverRequest{Desc: desc, WireVersions: wireE}, func(got DriverSubmission, _ error) {
				s = got
			})
			w.settle()
			w.wantDriver(s.ID, fsm.DriverStateRunning)
			launches := fw.driverLaunches()
			require.Len(t, launches, 1, "launches")
			raw, err := launches[0].DriverDesc.MarshalPayload() // as on the wire
			require.NoError(t, err)
			sent, err := sparkmsg.ParseDriverDescription(raw)
			require.NoError(t, err)
			want := []string{"-Dspark.app.name=job", "-Dspark.master=spark://a:7077,b:7077,c:7078", "-Xmx1g"}
			assert.Equal(t, want, sent.Command.JavaOpts)
			assert.Equal(t, "com.example.Job", sent.Command.Arguments[2])
			assert.Len(t, sent.Command.Environment, 1)
			assert.EqualValues(t, 1024, sent.Mem)
		})
	}
}

func TestS12_CompleteDescriptionIsStoredUnchanged(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.Masters = threeMasters })
	desc := bound(t, driverDesc(func(d *sparkmsg.DriverDescription) {
		d.Command.JavaOpts = []string{"-Dspark.master=spark://c:7078,a:7077,b:7077"}
	}), sparkmsg.WireE)
	before, err := desc.MarshalPayload()
	require.NoError(t, err)
	id := w.submitDesc(desc)
	assert.Equal(t, before, w.driver(id).Payload, "stored description differs from the submitted one")
}

func TestS12_UnreadableCommandIsStoredUnchanged(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.Masters = threeMasters })
	desc := bound(t, driverDesc(func(d *sparkmsg.DriverDescription) {
		d.Command.JavaOpts = []string{"-Dspark.master=spark://a:7077"}
	}), sparkmsg.WireE)
	desc.Command.Unread = []string{"environment"}
	id := w.submitDesc(desc)
	assert.NotEmpty(t, w.driver(id).Payload, "nothing is stored")
	assert.Contains(t, w.log.String(), "failed to add all masters", "no warning was logged")
}

// As in Spark 4, the name is set in the Java options and in SparkSubmit's arguments.
func TestB206_ApplicationIsNamedAfterDriver(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.UseDriverIDAsAppName = true })
	fw := w.joined(1)
	args := func(rest ...string) func(*sparkmsg.DriverDescription) {
		return func(d *sparkmsg.DriverDescription) {
			d.Command.Arguments = append([]string{"{{WORKER_URL}}", "{{USER_JAR}}"}, rest...)
		}
	}
	first := w.submitted(args("com.example.Job"))
	second := w.submitted(args(sparkmsg.SparkSubmitClass, "-c", "spark.app.name=old", "x.py"))
	third := w.submitted(args(sparkmsg.SparkSubmitClass, "x.py"))
	for i, want := range []string{"com.example.Job",
		sparkmsg.SparkSubmitClass + " -c spark.app.name=" + second + " x.py",
		sparkmsg.SparkSubmitClass + " -c spark.app.name=" + third + " x.py"} {
		l := fw.driverLaunches()[i]
		assert.Equal(t, want, strings.Join(l.DriverDesc.Command.Arguments[2:], " "))
		assert.Equal(t, []string{"-Dspark.app.name=" + l.DriverID}, l.DriverDesc.Command.JavaOpts)
	}
	assert.Equal(t, first, fw.driverLaunches()[0].DriverID, "drivers launched out of order")
}
