package top

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	tea "charm.land/bubbletea/v2"
	"charm.land/lipgloss/v2"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

var start = time.UnixMilli(1_796_000_000_000)

// newSample returns a sample that was taken the given number of seconds after start.
func newSample(seconds time.Duration, source string) sample {
	s := sample{
		at: start.Add(seconds * time.Second), source: source,
		commits: map[string]float64{"RegisterWorker": 10, "PlaceExecutors": 5},
	}
	now := s.at.UnixMilli()
	s.cluster = ctl.ClusterStatus{{Value: adminapi.Status{Address: "a:7077"}},
		{Endpoint: "http://b", Err: errors.New("refused")}}
	s.workers.Workers = []adminapi.Worker{
		{ID: "worker-b", Host: "hb", CoresUsed: 9, LastHeartbeatMillis: now - 5000},
		{ID: "worker-a", Host: "ha", State: "DEAD"},
		{ID: "worker-c", Host: "hc", CoresUsed: 10, Note: "evil\x1b[2J", LastHeartbeatMillis: now - 100},
	}
	s.apps.Apps = []adminapi.App{{ID: "app-1", Name: "Pi", StartMillis: now - 60_000}}
	s.drivers.Drivers = []adminapi.Driver{{ID: "driver-1"}}
	return s
}

func newModel(s sample) *model {
	m := &model{interval: 2 * time.Second, width: 200, height: 40, poll: func() tea.Msg { return s }}
	m.Update(m.Init()())
	return m
}

// press sends the space-separated keys and returns the command of the last.
func press(m *model, keys string) (cmd tea.Cmd) {
	special := map[string]rune{
		"enter": tea.KeyEnter, "esc": tea.KeyEscape, "tab": tea.KeyTab, "backspace": tea.KeyBackspace,
		"space": tea.KeySpace,
		"left":  tea.KeyLeft, "up": tea.KeyUp, "down": tea.KeyDown, "home": tea.KeyHome, "end": tea.KeyEnd,
		"pgup": tea.KeyPgUp, "pgdown": tea.KeyPgDown,
	}
	for key := range strings.FieldsSeq(keys) {
		msg := tea.KeyPressMsg{Code: rune(key[0]), Text: key}
		if code, ok := special[key]; ok {
			msg = tea.KeyPressMsg{Code: code}
		}
		_, cmd = m.Update(msg)
	}
	return cmd
}

// visibleRows returns the IDs on the screen, in order.
func visibleRows(m *model) string {
	return strings.Join(regexp.MustCompile(`(worker|app|driver)-\w+`).FindAllString(m.View().Content, -1), " ")
}

func TestKeys(t *testing.T) {
	m := newModel(newSample(0, "one"))
	const ascending, descending = "worker-a worker-b worker-c", "worker-c worker-b worker-a"
	for _, step := range []struct{ keys, want string }{
		{"", ascending},
		{"r", descending},
		{"r s s", descending}, // by cores, numerically
		{"r", ascending},
		{"/ - c enter", "worker-c"},
		{"/ backspace b enter", "worker-b"},
		{"esc", ascending},
		{"/ q", ""}, // does not quit
		{"esc", ascending},
		{"tab", "app-1"},
		{"left left", "driver-1"},
		{"2", "app-1"},
		{"?", ""},
		{"w", "app-1"}, // only closes the help
		{"w", ascending},
	} {
		if cmd := press(m, step.keys); cmd != nil || visibleRows(m) != step.want {
			t.Errorf("after %q: want %q and no command:\n%s", step.keys, step.want, m.View().Content)
		}
	}
	if press(m, "+ +"); m.interval != 8*time.Second {
		t.Errorf("interval = %v, want 8s", m.interval)
	}
	press(m, "- - - - - - space")
	if screen := m.View().Content; !strings.Contains(screen, "every 500ms") || !strings.Contains(screen, "PAUSED") ||
		strings.Contains(screen, "\x1b[2J") {
		t.Errorf("want a paused, escaped screen at the minimum interval:\n%q", screen)
	}
	if cmd := press(m, "q"); cmd == nil || cmd() != tea.Quit() {
		t.Error("q does not quit")
	}
}

func TestRates(t *testing.T) {
	m := newModel(newSample(0, "one"))
	expect := func(when string, want rates) {
		t.Helper()
		if m.rates != want {
			t.Errorf("%s: rates = %+v, want %+v", when, m.rates, want)
		}
	}
	expect("first sample", rates{})
	s := newSample(2, "one")
	s.commits = parseCommits(`# HELP x
raftmaster_commit_duration_seconds_count{command="RegisterWorker"} 16
raftmaster_commit_duration_seconds_count{command="RegisterApplication"} 4e+00
raftmaster_commit_duration_seconds_count{command="PlaceExecutors"} 6
raftmaster_commit_duration_seconds_sum{command="PlaceExecutors"} 99`)
	m.Update(s)
	expect("second sample", rates{"5.0/s", "0.5/s", "1.0/s"})

	m.Update(sample{at: start.Add(4 * time.Second), problem: errors.New("no master responded:\n  details")})
	expect("outage", rates{})
	if screen := m.View().Content; !strings.Contains(screen, "no master responded") ||
		strings.Contains(screen, "details") || visibleRows(m) == "" {
		t.Errorf("want the first line of the error and the old list:\n%s", screen)
	}
	m.Update(newSample(6, "two"))
	expect("after a failover", rates{})
}

func TestViewFitsWindow(t *testing.T) {
	s := newSample(0, "one")
	for i := range 500 {
		s.workers.Workers = append(s.workers.Workers, adminapi.Worker{ID: fmt.Sprintf("worker-x%04d", i), Host: "日本"})
	}
	m := newModel(s)
	for _, size := range []tea.WindowSizeMsg{{Width: 20, Height: 3}, {Width: 1, Height: 1}, {Width: 300, Height: 100},
		{Width: 80, Height: 24}} {
		m.Update(size)
		for key := range strings.FieldsSeq("home up end down pgup pgdown pgdown") {
			press(m, key)
			if w, h := lipgloss.Size(m.View().Content); w > size.Width || h > size.Height {
				t.Errorf("after %s the view is %dx%d, want at most %+v", key, w, h, size)
			}
		}
	}
	if got := visibleRows(m); !strings.HasSuffix(got, "worker-x0499") {
		t.Errorf("the last page shows %s, want it to end with the last worker", got)
	}
}
