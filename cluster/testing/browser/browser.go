// Package browser drives Chromium for the tests of the web console, which are in this package.
//
//	tab := browser.Start(t)
//	tab.Open(master.WebURL())
//	tab.Follow(`a[href$="/workers/"]`)
//	tab.WaitText("main", "worker-1")
//	tab.Check("workers")
//
// Selectors are CSS. All methods fail the test on an error and must be called from the test's goroutine.
package browser

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/tier"
)

// Tab is the only tab of a Chromium process with a fresh profile.
type Tab struct {
	t   testing.TB
	ctx context.Context

	mu     sync.Mutex
	errors []string
}

// Find returns the path of Chromium, or "" if it is not on PATH.
func Find() string {
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}

// Start starts Chromium with a window of 1440 by 900 pixels. It skips the test without -tier or without Chromium.
func Start(t testing.TB, options ...chromedp.ExecAllocatorOption) *Tab {
	t.Helper()
	tier.Need(t, tier.Smoke)
	path := Find()
	if path == "" {
		capability.Missing(t, "Chromium is not on PATH (Debian: apt-get install chromium)")
	}
	// The sandbox is unavailable to root and in most containers, and the browser loads only the test's own pages.
	ctx, stopBrowser := chromedp.NewExecAllocator(context.Background(), slices.Concat(
		chromedp.DefaultExecAllocatorOptions[:], options, []chromedp.ExecAllocatorOption{
			chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.DisableGPU, chromedp.IgnoreCertErrors,
			chromedp.Flag("no-proxy-server", true),
		})...)
	ctx, closeTab := chromedp.NewContext(ctx)
	var reader sync.WaitGroup
	t.Cleanup(func() {
		closeTab()
		stopBrowser()
		reader.Wait()
	})
	require.NoError(t, chromedp.Do(ctx), "start %s", path)
	// A Chromium that is killed, as by the cleanup above, leaves a directory in TMPDIR.
	t.Cleanup(func() {
		closing, cancel := context.WithTimeout(ctx, eventually.Timeout)
		defer cancel()
		assert.NoError(t, chromedp.Cancel(closing), "close %s", path)
	})
	tab, messages := &Tab{t: t, ctx: ctx}, chromedp.Console(ctx)
	reader.Go(func() {
		for m, err := range messages {
			if err != nil {
				return
			}
			if m.Type == "error" || m.IsException() {
				tab.mu.Lock()
				tab.errors = append(tab.errors, m.Text+" at "+m.URL)
				tab.mu.Unlock()
			}
		}
	})
	tab.Emulate(Wide, "light")
	return tab
}

// Run runs any action of chromedp and returns its result.
func Run[T any](tab *Tab, action chromedp.Action[T]) T {
	tab.t.Helper()
	result, err := try(tab, action)
	require.NoError(tab.t, err, "browser")
	return result
}

func try[T any](tab *Tab, action chromedp.Action[T]) (T, error) {
	ctx, cancel := context.WithTimeout(tab.ctx, eventually.Timeout)
	defer cancel()
	return chromedp.Run(ctx, action)
}

// Eval returns the value of a JavaScript expression, and waits for it if it is a promise.
func Eval[T any](tab *Tab, expression string) T {
	tab.t.Helper()
	return Run(tab, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
}

// Emulate sets the width of the window and the system's color scheme, "light" or "dark".
func (tab *Tab) Emulate(width int64, scheme string) {
	tab.t.Helper()
	Run(tab, chromedp.EmulateViewport(width, 900))
	media := emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
	}
	_, err := chromedp.Call(tab.ctx, emulation.SetEmulatedMedia, media)
	require.NoError(tab.t, err, "emulate the color scheme")
}

// Open loads a page and returns its HTTP status.
func (tab *Tab) Open(url string) int {
	tab.t.Helper()
	return tab.Load(chromedp.Navigate(url))
}

// Follow clicks a link or button that loads another page, and returns the page's HTTP status.
func (tab *Tab) Follow(selector string) int {
	tab.t.Helper()
	return tab.Load(chromedp.Click(chromedp.CSS(selector)))
}

// Load runs an action that loads a page, and returns the page's HTTP status.
func (tab *Tab) Load(action chromedp.Action[chromedp.Void]) int {
	tab.t.Helper()
	ctx, cancel := context.WithTimeout(tab.ctx, eventually.Timeout)
	defer cancel()
	resp, err := chromedp.RunResponse(ctx, action)
	if err != nil {
		tab.t.Fatalf("load a page from %s: %v", tab.URL(), err)
	}
	return int(resp.Status)
}

// Click waits until an element is visible and clicks it.
func (tab *Tab) Click(selector string) {
	tab.t.Helper()
	Run(tab, chromedp.Click(chromedp.CSS(selector)))
}

// Type sends keys to an element. "\n" is the Enter key.
func (tab *Tab) Type(selector, keys string) {
	tab.t.Helper()
	Run(tab, chromedp.SendKeys(chromedp.CSS(selector), keys))
}

// URL returns the address of the current page.
func (tab *Tab) URL() string {
	tab.t.Helper()
	return Eval[string](tab, "location.href")
}

// Text returns the visible text of the elements that match, with each run of white space as one space.
func (tab *Tab) Text(selector string) string {
	tab.t.Helper()
	return Eval[string](tab, textExpression(selector))
}

func textExpression(selector string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)].filter(e => e.checkVisibility())
		.map(e => e.innerText).join(" ").replace(/\s+/g, " ").trim()`, selector)
}

// WaitText waits until Text contains want. It does not reload the page.
func (tab *Tab) WaitText(selector, want string) {
	tab.t.Helper()
	eventually.NoError(tab.t, fmt.Sprintf("%q in %s", want, selector), func() error {
		text, err := try(tab, chromedp.Evaluate[string](textExpression(selector)))
		if err == nil && !strings.Contains(text, want) {
			err = fmt.Errorf("the text is %.2000q", text)
		}
		return err
	})
}

// Wait waits until a JavaScript expression is true.
func (tab *Tab) Wait(expression string) {
	tab.t.Helper()
	eventually.NoError(tab.t, expression, func() error {
		ok, err := try(tab, chromedp.Evaluate[bool]("Boolean("+expression+")"))
		if err == nil && !ok {
			err = fmt.Errorf("it is false at %s", tab.URL())
		}
		return err
	})
}

// Errors returns and forgets the errors of the browser's console, which include failed requests.
func (tab *Tab) Errors() []string {
	tab.mu.Lock()
	defer tab.mu.Unlock()
	errors := tab.errors
	tab.errors = nil
	return errors
}
