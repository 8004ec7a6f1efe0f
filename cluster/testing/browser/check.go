package browser

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The widths at which Check tests a page.
const (
	Wide  = 1440
	Phone = 390
)

//go:embed axe/axe.min.js
var axeScript string

const axeViolations = `axe.run({resultTypes: ["violations"], preload: false}).then(result => result.violations.map(v =>
	v.id + " (" + v.nodes.length + " elements): " + v.nodes[0].html + " " + v.nodes[0].failureSummary))`

// deadLinks skips downloads, refused actions and the links to other servers, which may be down on purpose.
const deadLinks = `(async () => {
	const dead = [];
	const links = [...document.links]
		.filter(a => a.origin === location.origin && !a.matches("[download], [aria-disabled]"));
	for (const href of new Set(links.map(a => a.href))) {
		const response = await fetchPage(href);
		await response.arrayBuffer();
		if (!response.ok) dead.push(href + ": " + response.status);
	}
	return dead;
})()`

// ScreenshotDir returns the directory in which Check keeps screenshots.
func ScreenshotDir() string {
	if dir := os.Getenv("RAFTMASTER_SCREENSHOTS"); dir != "" {
		return dir
	}
	return filepath.Join(os.TempDir(), "raftmaster-screenshots")
}

// Check tests the current page at both widths, light and dark: no accessibility violation, sideways scrolling, dead
// link or console error. It keeps a screenshot of each, whose file name starts with name.
func (tab *Tab) Check(name string) {
	tab.t.Helper()
	Eval[chromedp.Void](tab, axeScript)
	for _, width := range []int64{Phone, Wide} {
		for _, scheme := range []string{"dark", "light"} {
			variant := fmt.Sprintf("%s-%d-%s", name, width, scheme)
			tab.Emulate(width, scheme)
			tab.Screenshot(variant)
			assert.Empty(tab.t, Eval[[]string](tab, axeViolations), "%s: accessibility violations", variant)
			content := Eval[int64](tab, "document.documentElement.scrollWidth")
			assert.LessOrEqual(tab.t, content, width, "%s: the page scrolls sideways", variant)
		}
	}
	for _, link := range Eval[[]string](tab, deadLinks) {
		tab.t.Errorf("%s: dead link %s", name, link)
	}
	for _, message := range tab.Errors() {
		tab.t.Errorf("%s: console error: %s", name, message)
	}
}

// Screenshot saves the whole page as name.png in ScreenshotDir.
func (tab *Tab) Screenshot(name string) {
	tab.t.Helper()
	const png = 100 // lower qualities select JPEG
	image := Run(tab, chromedp.FullScreenshot(png))
	dir := ScreenshotDir()
	require.NoError(tab.t, os.MkdirAll(dir, 0o755), "save a screenshot")
	require.NoError(tab.t, os.WriteFile(filepath.Join(dir, name+".png"), image, 0o644), "save a screenshot")
}
