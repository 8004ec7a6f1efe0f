package browser

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
)

// addWorker registers a worker with the given ID and host.
func addWorker(t *testing.T, c *harness.Cluster, id, host string) *testpeer.Worker {
	t.Helper()
	w, err := testpeer.NewWorker(testpeer.WorkerConfig{
		Common: testpeer.Common{Host: host, Masters: c.Addresses()}, ID: id,
	})
	require.NoError(t, err)
	t.Cleanup(w.Close)
	_, err = w.Log().Wait("RegisteredWorker", eventually.Timeout)
	require.NoError(t, err)
	return w
}

func TestNewestOfAThousandWorkersDies(t *testing.T) {
	skipUnlessFull(t)
	c, tab := harness.Start(t, 1), Start(t)
	var host string
	var newest *testpeer.Worker
	for i := range 1000 {
		if i%111 == 0 { // the newest has a host of its own
			host = harness.NewHost(t)
		}
		newest = addWorker(t, c, fmt.Sprintf("worker-%04d", i), host)
	}
	tab.Open(c.Leader().WebURL())
	tab.WaitText("main", "1,000 alive")
	newest.Close()
	tab.WaitText("#attention", "worker-0999 died")

	// Type would send the character as a separate event, which the page cannot cancel.
	Eval[bool](tab, `document.body.dispatchEvent(new KeyboardEvent("keydown", {key: "/", bubbles: true}))`)
	tab.Wait(`document.activeElement.id === "search"`)
	tab.Load(chromedp.SendKeys(chromedp.CSS("#search"), "0999\n"))
	tab.WaitText("#workers", "worker-0999 DEAD "+host)
	tab.Load(chromedp.SendKeys(chromedp.CSS("#search"), "worker-0999\n"))
	tab.WaitText("main", "This worker is dead")

	tab.Follow(`header a[href="/workers/"]`)
	tab.Wait(`document.querySelector("tbody tr").id === "worker-0999"`)
	tab.Follow(`a[href="?view=map"]`)
	tab.Wait(`document.querySelectorAll("#map a").length === 1000`)
	tab.Screenshot("map-of-1000")
	tab.Follow("#map a")
	tab.WaitText("main", "worker-0999")
}

func TestSortFilterAndPageSurvive(t *testing.T) {
	skipUnlessFull(t)
	c, tab, host := harness.Start(t, 1), Start(t), harness.NewHost(t)
	for i := range 120 {
		addWorker(t, c, fmt.Sprintf("%s-%03d", []string{"even", "odd"}[i%2], i), host)
	}
	expect := func(when, pager, firstRow string) {
		t.Helper()
		tab.WaitText(".pager", pager)
		got := Eval[string](tab, `[document.querySelector("tbody tr").id, document.querySelector("#filter").value,
			document.querySelector("[name=state]").value, document.querySelector("[aria-sort=descending]").innerText
		].join(" ")`)
		require.Equal(t, firstRow+" odd ALIVE Worker", strings.TrimSpace(got), when)
	}
	tab.Open(c.Leader().WebURL() + "/workers/?state=ALIVE")
	tab.Follow(`th a[href*="sort=id"]`)
	tab.Follow(`th a[href*="sort=-id"]`)
	tab.Load(chromedp.SendKeys(chromedp.CSS("#filter"), "odd\n"))
	expect("after filtering", "1 to 50 of 60", "odd-119")
	tab.Follow("a[rel=next]")
	expect("on the second page", "51 to 60 of 60", "odd-019")

	tab.Load(chromedp.Reload())
	expect("after a reload", "51 to 60 of 60", "odd-019")
	tab.Follow("#odd-019 a")
	tab.WaitText("main", "No executor is running here")
	Eval[chromedp.Void](tab, "setTimeout(() => history.back())")
	expect("after Back", "51 to 60 of 60", "odd-019")

	// chromedp cannot find elements in a page that was restored from the back/forward cache.
	Eval[chromedp.Void](tab, `{ const box = document.querySelector("#odd-017 input"); box.focus(); box.click() }`)
	addWorker(t, c, "odd-121", host)
	expect("after an update", "51 to 61 of 61", "odd-021")
	tab.Wait(`document.activeElement.value === "odd-017" &&
		[...document.querySelectorAll("td :checked")].map(box => box.value).join() === "odd-017"`)
	Eval[chromedp.Void](tab, `document.querySelector("[formaction$='/drain']").click()`)
	tab.WaitText("dialog", "raftctl drain")
}
