package adminapi

import (
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParseTime(t *testing.T) {
	now := time.Date(2026, 1, 2, 8, 30, 0, 0, time.FixedZone("", 3600))
	for value, want := range map[string]string{
		"12h": "01 20:30:00", "1d": "01 08:30:00", "02:00": "02 02:00:00", "2:00": "02 02:00:00",
		"22:15:30": "01 22:15:30", "2026-01-01": "01 00:00:00", "2026-01-01 23:00": "01 23:00:00",
		"2026-01-01T23:00:05.250": "01 23:00:05", "2026-01-01T23:00:00Z": "02 00:00:00",
		"today": "02 00:00:00", "yesterday 18:00": "01 18:00:00",
	} {
		got, err := ParseTime(value, now)
		text := got.In(now.Location()).Format("02 15:04:05")
		require.NoError(t, err, value)
		assert.Equal(t, want, text, value)
	}
	for _, value := range []string{"", "soon", "25:00", "-1h", "2026-13-01", "7"} {
		got, err := ParseTime(value, now)
		assert.Error(t, err, "%q: %s", value, got)
	}
}

// lines returns the folded history in short form.
func lines(t *testing.T, events []Event) (out []string) {
	t.Helper()
	page, err := SelectEvents(events, url.Values{}, time.Time{})
	require.NoError(t, err)
	for _, b := range Fold(page.Rows) {
		out = append(out, fmt.Sprintf("%s %s [%s] %s", b.Count(), b.Last().Message, b.Jobs(), b.Last().Diagnosis))
	}
	return out
}

func TestFoldJoinsInterleavedEvents(t *testing.T) {
	var events []Event
	for i := range 2000 {
		events = append(events, Event{Kind: KindWorker, Subject: fmt.Sprint(i), Message: "lost", Failure: true}, Event{
			Kind: KindDriver, Subject: fmt.Sprint(i), Message: "failed", Failure: true,
			Name: fmt.Sprint("job", i%20), User: "ann",
		})
	}
	for i := range 5 { // the failures of a few jobs are not hidden
		events = append(events, Event{
			Kind: KindApp, Subject: fmt.Sprint(i), Message: "failed", Failure: true, Name: fmt.Sprint("app", i/4),
		})
	}
	events = append(events, Event{TimeMillis: 2 * burstGapMillis, Kind: KindWorker, Message: "lost", Failure: true})
	assert.Equal(t, []string{
		"2,000 workers lost [] ",
		"2,000 drivers failed [job0 (user ann), job1 (user ann), job2 (user ann) and 17 more] ",
		"4 applications failed [app0] ", "1 applications failed [app1] ", "1 workers lost [] ",
	}, lines(t, events))
}

func TestFailuresCarryTheirDiagnosis(t *testing.T) {
	const hour = 3_600_000
	failure := func(at int64, kind, subject string) Event {
		return Event{TimeMillis: at, Kind: kind, Subject: subject, Message: "failed", Failure: true}
	}
	diagnosis := func(at int64, subject, text string) Event {
		return Event{TimeMillis: at, Kind: KindDiagnosis, Subject: subject, Failure: true, Diagnosis: text}
	}
	events := []Event{
		failure(0, "executor", "app-1/0"), diagnosis(1000, "app-1", "out of memory"),
		failure(hour, "executor", "app-1/1"), diagnosis(hour+1000, "app-1", "disk full"),
		failure(2*hour, KindApp, "app-1"),
		failure(3*hour, KindDriver, "driver-1"), diagnosis(4*hour, "driver-1", "no such table"),
		diagnosis(5*hour, "app-2", "unreachable"),
	}
	assert.Equal(t, []string{
		"1 executors failed [] out of memory", "1 executors failed [] disk full", "1 applications failed [] ",
		"1 drivers failed [] no such table", "1 times  [] unreachable",
	}, lines(t, events))
	assert.Empty(t, events[0].Diagnosis, "SelectEvents has changed its input")
}

func TestBurstCountsSubjects(t *testing.T) {
	for subjects, want := range map[string]string{"aaaa": "a (4 times)", "abab": "2 drivers"} {
		var b Burst
		for _, s := range subjects {
			b = append(b, &Event{Kind: KindDriver, Subject: string(s)})
		}
		assert.Equal(t, want, b.Count(), subjects)
	}
}

func TestBurstNamesMasters(t *testing.T) {
	for _, kind := range []string{"peer-stopped", "peer-lost", "peer-back", "storage"} {
		var b Burst
		for _, master := range []string{"b:7077", "a:7077", "b:7077", "a:7077"} {
			b = append(b, &Event{Kind: kind, Subject: master})
		}
		assert.Equal(t, "a:7077, b:7077 (4 times)", b.Count(), kind)
	}
}

func TestUntilFollowsSince(t *testing.T) {
	now := time.Date(2026, 1, 2, 8, 30, 0, 0, time.UTC)
	events := []Event{{TimeMillis: now.Add(-10 * time.Hour).UnixMilli()}, {TimeMillis: now.Add(-time.Hour).UnixMilli()}}
	for query, want := range map[string]int{
		"since=22:00&until=09:00": 2, "since=22:00&until=23:00": 1, "since=07:00&until=09:00": 1, "until=09:00": 0,
		"since=2026-01-01T22:00:00-01:00&until=07:00": 0, "since=12h&until=2h": 1,
	} {
		params, _ := url.ParseQuery(query)
		page, err := SelectEvents(events, params, now)
		require.NoError(t, err, query)
		assert.Equal(t, want, page.Total, query)
	}
	_, err := SelectEvents(events, url.Values{"since": {"1h"}, "until": {"2h"}}, now)
	assert.Equal(t, CodeBadRequest, ErrorCode(err), "an inverted range: %v", err)
}
