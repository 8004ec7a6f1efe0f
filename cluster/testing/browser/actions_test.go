package browser

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	cdp "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/backup"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
)

const operateToken, readToken = "operate-0123456789abcdef", "read-0123456789abcdef"

// writeTokens returns a token file with the operator "alice" and the reader "bob".
func writeTokens(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "tokens")
	lines := "alice operate " + operateToken + "\nbob read " + readToken + "\n"
	require.NoError(t, os.WriteFile(path, []byte(lines), 0o600))
	return path
}

// signIn opens a page, which must ask for a token, and signs in.
func signIn(tab *Tab, url, token string) {
	tab.t.Helper()
	require.Equal(tab.t, http.StatusUnauthorized, tab.Open(url), "%s without a sign-in", url)
	tab.Type("input[name=token]", token)
	require.Equal(tab.t, http.StatusOK, tab.Follow(".sign-in button"), "sign in for %s", url)
	require.Equal(tab.t, url, tab.URL(), "the page after the sign-in")
	tab.Errors()
}

func startActionWorker(t *testing.T, c *harness.Cluster, host, webUI string) *testpeer.Worker {
	t.Helper()
	w, err := testpeer.NewWorker(testpeer.WorkerConfig{
		Common: testpeer.Common{Host: host, Masters: c.Addresses()}, WebUIURL: webUI, Cores: 2, Heartbeat: time.Second,
	})
	require.NoError(t, err)
	t.Cleanup(w.Close)
	eventually.True(t, "the worker to register", w.Registered)
	return w
}

// actionScene is a secured cluster with two workers, which are full with the four executors of one application.
type actionScene struct {
	*harness.Cluster
	workers [2]*testpeer.Worker
	app     *testpeer.App
}

func startActionScene(t *testing.T) *actionScene {
	t.Helper()
	tokens := writeTokens(t)
	s := &actionScene{Cluster: harness.Start(t, 3, func(cfg *config.Config) {
		cfg.AdminTokenFile, cfg.Deploy.DecommissionEnabled = tokens, true
	})}
	for i := range s.workers {
		s.workers[i] = startActionWorker(t, s.Cluster, harness.NewHost(t), "")
	}
	var err error
	s.app, err = testpeer.NewApp(testpeer.AppConfig{
		Common: testpeer.Common{Host: harness.NewHost(t), Masters: s.Addresses()},
		Name:   "nightly <b>report</b>", CoresPerExecutor: new(int32(1)),
	})
	require.NoError(t, err)
	t.Cleanup(s.app.Close)
	eventually.True(t, "four executors", func() bool { return len(s.app.Executors()) == 4 })
	return s
}

// pageOf returns the path of a page that has the button of an action.
func (s *actionScene) pageOf(action string) string {
	switch action {
	case "kill":
		return "/app/?appId=" + s.app.ID()
	case "drain", "decommission":
		return "/worker/?id=" + s.workers[0].ID()
	}
	return "/masters/"
}

func actionButton(name string) string { return `main a[href*="/action/` + name + `?"]` }

// confirm waits for the preview in the dialog, submits it, and waits for the result.
func confirm(tab *Tab, preview, result string) {
	tab.t.Helper()
	tab.WaitText("dialog", preview)
	tab.Click("dialog form button.primary")
	tab.WaitText("dialog", result)
}

// postAction posts to an action from the current page, with the given CSRF token or else the page's.
func postAction(tab *Tab, target, csrf string) int {
	tab.t.Helper()
	return Eval[int](tab, fmt.Sprintf(`fetch(%q, {method: "POST", body: new URLSearchParams({csrfToken:
		%q || document.querySelector("input[name=csrfToken]")?.value})}).then(r => r.status)`, target, csrf))
}

func TestHeaderOfAReaderHasOneRow(t *testing.T) {
	skipUnlessFull(t)
	s, tab := startActionScene(t), Start(t)
	signIn(tab, s.Leader().WebURL()+"/", readToken)
	for _, width := range []int64{1280, 1120} {
		tab.Emulate(width, "light")
		top := Eval[float64](tab, `document.querySelector("#theme").getBoundingClientRect().top`)
		bottom := Eval[float64](tab, `document.querySelector(".brand").getBoundingClientRect().bottom`)
		assert.Less(t, top, bottom, "the theme menu is in a second row at %d pixels", width)
	}
}

func TestActionsAreRefused(t *testing.T) {
	skipUnlessFull(t)
	s, tab := startActionScene(t), Start(t)
	params := "?kind=app&id=" + s.app.ID() + "&worker=" + s.workers[0].ID()
	names := []string{"kill", "drain", "undrain", "decommission", "transfer-leadership", "snapshot", "debug"}
	refuseAll := func(caller, csrf string, want int) {
		t.Helper()
		for _, name := range names {
			assert.Equal(t, want, postAction(tab, "/action/"+name+params, csrf), "%s: %s", caller, name)
		}
	}
	leader := s.Leader()
	for _, m := range []*harness.Master{leader, s.Standbys()[0]} {
		tab.Open(m.WebURL() + "/sign-in/")
		refuseAll("no token", "", http.StatusUnauthorized)

		signIn(tab, m.WebURL()+"/", readToken)
		if m == leader {
			tab.Open(m.WebURL() + "/sign-in/")
			tab.Check("sign-in")
		}
		refuseAll("reader", "", http.StatusForbidden)
		for _, name := range []string{"kill", "drain", "decommission", "transfer-leadership", "snapshot", "debug"} {
			tab.Open(m.WebURL() + s.pageOf(name))
			tab.Click(actionButton(name) + "[aria-disabled=true]")
			tab.WaitText("dialog", "bob has the role read")
		}
		tab.Screenshot("action-refused")
		tab.Click("dialog [data-close]")
		tab.Follow(".account button")

		signIn(tab, m.WebURL()+"/", operateToken)
		refuseAll("wrong CSRF token", "forged", http.StatusForbidden)
		// Even with the right CSRF token, a form on another site has no effect.
		csrf := Eval[string](tab, `document.querySelector("input[name=csrfToken]").value`)
		tab.Open(fmt.Sprintf(`data:text/html,<form method=post action="%s/action/kill%s">`+
			`<input name=csrfToken value=%s><button>Go</button></form>`, m.WebURL(), params, csrf))
		assert.Equal(t, http.StatusUnauthorized, tab.Follow("button"), "a form on another site")
		tab.Errors()
	}
	assert.Empty(t, s.app.Removed(), "a refused action had an effect")
	assert.Len(t, s.app.Executors(), 4)
	assert.Equal(t, leader.String(), s.Leader().String(), "the leader")
}

func TestActionsAsOperator(t *testing.T) {
	skipUnlessFull(t)
	for _, through := range []string{"leader", "standby"} {
		t.Run(through, func(t *testing.T) {
			s, tab := startActionScene(t), Start(t)
			m := map[string]*harness.Master{"leader": s.Leader(), "standby": s.Standbys()[0]}[through]
			open := func(action string) {
				t.Helper()
				tab.Open(m.WebURL() + s.pageOf(action))
				tab.Click(actionButton(action))
			}
			signIn(tab, m.WebURL()+"/workers/", operateToken)
			selectBoth := func(action string) {
				for _, w := range s.workers {
					tab.Click(fmt.Sprintf(`input[name=worker][value=%q]`, w.ID()))
				}
				tab.Click(`[formaction$="/action/` + action + `"]`)
			}
			selectBoth("drain")
			tab.WaitText("dialog", "Leaves 4 executors of 1 application running")
			tab.Check("action-drain")
			confirm(tab, "raftctl drain 127.", "Drained.")
			tab.Screenshot("action-drained")
			tab.Click(`dialog a[href*="/action/undrain"]`)
			confirm(tab, "Resumes placing new work on 2 workers", "Undrained.")

			open("decommission")
			tab.WaitText("dialog", "Ends 2 executors of 1 application")
			tab.Check("action-decommission")
			confirm(tab, "raftctl decommission "+s.workers[0].ID(), "DECOMMISSIONED")

			open("kill")
			tab.WaitText("dialog", "nightly <b>report</b>")
			tab.Check("action-kill")
			confirm(tab, "raftctl kill app "+s.app.ID(), "was killed")
			eventually.True(t, "the application to be removed", func() bool { return s.app.Removed() != "" })

			testDownloads(t, tab, open)

			before := s.Leader()
			open("transfer-leadership")
			confirm(tab, "raftctl transfer-leadership", "is the leader")
			assert.NotEqual(t, before.String(), s.Leader().String(), "the leader has not changed")
			tab.Click(`dialog a[href*="/action/transfer-leadership"]`)
			confirm(tab, "--to "+before.String(), before.String()+" is the leader")

			// The events and the sign-in outlive a rolling restart.
			for _, each := range s.Running() {
				each.Stop()
				each.Start()
				s.AwaitFormed()
			}
			tab.Open(m.WebURL() + "/events/?actor=alice")
			for _, operation := range []string{"drain", "decommission", "kill", "leadership"} {
				tab.Wait(`/` + operation + `/i.test(document.querySelector("main tbody").innerText)`)
			}
		})
	}
}

func testDownloads(t *testing.T, tab *Tab, open func(action string)) {
	t.Helper()
	dir := t.TempDir()
	behavior := cdp.SetDownloadBehaviorParams{Behavior: "allow", DownloadPath: dir}
	_, err := chromedp.Call(tab.ctx, cdp.SetDownloadBehavior, behavior)
	require.NoError(t, err)
	download := func(action, file string, verify func(path string) error) {
		open(action)
		tab.WaitText("dialog", "raftctl "+action)
		tab.Screenshot("action-" + action)
		tab.Click("dialog form button.primary")
		eventually.NoError(t, "a valid "+file, func() error { return verify(filepath.Join(dir, file)) })
	}
	download("snapshot", "raftmaster.snapshot", func(path string) error {
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		_, _, err = backup.Read(bytes.NewReader(data))
		return err
	})
	download("debug", "raftmaster-debug.zip", func(path string) error {
		archive, err := zip.OpenReader(path)
		if err != nil {
			return err
		}
		_, err = archive.Open("goroutines.txt")
		return errors.Join(err, archive.Close())
	})
}
