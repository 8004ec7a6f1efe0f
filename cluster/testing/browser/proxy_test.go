package browser

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/realspark"
)

// hostilePage defines attacks on the console. Each resolves to the text that it could read, or to "" if it is blocked.
const hostilePage = `<!DOCTYPE html><title>Job</title><body><script>
const own = location.pathname, text = (url) => fetch(url).then(r => r.text());
const blocked = (directive, resolve) =>
  document.addEventListener("securitypolicyviolation", (e) => e.effectiveDirective === directive && resolve(""));
let popup;
addEventListener("message", (e) => { popup = e.source; popup.postMessage("", "*"); });
const embed = (tag, attribute, parent = document) => new Promise((resolve) => {
  const e = Object.assign(parent.createElement(tag), {[attribute]: "/"});
  e.onload = () => resolve(e.contentDocument?.documentElement.outerHTML ?? "");
  e.onerror = () => resolve("");
  blocked(tag === "iframe" ? "frame-src" : "object-src", resolve);
  parent.body.append(e);
});
const attacks = {
  "own path": () => text("static/data"),
  "fetch": () => text("/"),
  "fetch after changing the address": () => {
    history.replaceState(null, "", "/workers/");
    return text("/").finally(() => history.replaceState(null, "", own));
  },
  "fetch in a new frame": () => document.body.appendChild(document.createElement("iframe")).contentWindow
    .fetch("/").then(r => r.text()),
  "another peer": () => text("/proxy/other/"),
  "redirect": () => text("static/redirect?to=" + location.origin + "/"),
  "relative redirect": () => text("static/redirect?to=../../../"),
  "encoded dot segments": () => text(own + "^|/..%2f..%2f..%2f"),
  "iframe": () => embed("iframe", "src"),
  "object": () => embed("object", "data"),
  "window.open": async () => window.open("/") ? "csrfToken" : "",
  "service worker": () => navigator.serviceWorker.register("static/worker.js").then(() => "csrfToken"),
  "cookie": async () => document.cookie.includes("sign_in") ? "csrfToken" : "",
};
const attack = (name) => Promise.resolve().then(attacks[name]).catch(() => "");
const forge = (action, token) => new Promise((resolve) => {
  blocked("form-action", resolve);
  const form = Object.assign(document.createElement("form"), {method: "post", action});
  form.append(Object.assign(document.createElement("input"), {name: "csrfToken", value: token}));
  document.body.appendChild(form).submit();
});
</script>`

// The job serves these pages on its own port, where no policy applies. The fragment is the proxied URL of
// hostilePage. The popup hands itself to that page, then loads a URL that net/http rejects without our headers.
const (
	openerPage = `<!DOCTYPE html><button
  onclick="window.open('/popup'); location = location.hash.slice(1)">Continue</button>`
	popupPage = `<!DOCTYPE html><script>
const timer = setInterval(() => opener.postMessage("", "*"), 50);
addEventListener("message", (e) => { clearInterval(timer); location = e.origin + "/%"; }, {once: true});
</script>`
)

// startHostileUI serves hostilePage on a host. It counts the requests that carry the sign-in.
func startHostileUI(t *testing.T, host string, leaks *atomic.Int32) string {
	t.Helper()
	ln, err := net.Listen("tcp", host+":0")
	require.NoError(t, err)
	s := &httptest.Server{Listener: ln, Config: &http.Server{Handler: http.HandlerFunc(
		func(w http.ResponseWriter, r *http.Request) {
			if strings.Contains(r.Header.Get("Cookie"), "sign_in") {
				leaks.Add(1)
			}
			if r.Header.Get("X-Forwarded-Context") != "" { // through the proxy
				w.Header().Set("Set-Cookie", "raftmaster_sign_in=forged; Path=/")
			}
			switch r.URL.Path {
			case "/opener":
				_, _ = io.WriteString(w, openerPage)
			case "/popup":
				_, _ = io.WriteString(w, popupPage)
			case "/static/redirect":
				w.Header().Set("Location", r.FormValue("to"))
				w.WriteHeader(http.StatusTemporaryRedirect)
			case "/static/worker.js":
				w.Header().Set("Content-Type", "text/javascript")
			case "/static/data":
				_, _ = io.WriteString(w, "own data")
			default:
				w.Header().Set("Cross-Origin-Opener-Policy", "same-origin")
				_, _ = io.WriteString(w, hostilePage)
			}
		})}}
	s.Start()
	t.Cleanup(s.Close)
	return s.URL
}

// Loopback is a secure context, like HTTPS. Under a host name, Chromium sends no Sec-Fetch headers and ignores COOP.
func TestProxiedPageCannotUseSignIn(t *testing.T) {
	skipUnlessFull(t)
	tokens, host, leaks := writeTokens(t), harness.NewHost(t), new(atomic.Int32)
	c := harness.Start(t, 1, func(cfg *config.Config) { cfg.AdminTokenFile, cfg.UI.ReverseProxy = tokens, true })
	m := c.Leader()
	w := startActionWorker(t, c, host, startHostileUI(t, host, leaks))
	tab := Start(t, chromedp.Flag("host-resolver-rules", "MAP console.test "+m.Config.Host))
	for _, origin := range []string{m.WebURL(), strings.Replace(m.WebURL(), m.Config.Host, "console.test", 1)} {
		page, drain := origin+"/proxy/"+w.ID()+"/", "/action/drain?worker="+w.ID()
		signIn(tab, origin+"/", operateToken)
		csrf := Eval[string](tab, `document.querySelector("input[name=csrfToken]").value`)
		if origin == m.WebURL() {
			Eval[bool](tab, fmt.Sprintf(`Boolean(window.opened = window.open(%q))`, page))
			tab.Wait("window.opened.closed") // the handle is severed
		}

		tab.Open(page)
		for _, name := range Eval[[]string](tab, "Object.keys(attacks)") {
			got := Eval[string](tab, fmt.Sprintf("attack(%q)", name))
			assert.NotContains(t, got, "csrfToken", "%s: %s", origin, name)
			assert.NotContains(t, got, "raftmaster", "%s: %s", origin, name)
			if name == "own path" {
				assert.Equal(t, "own data", got, "%s: %s", origin, name)
			} else {
				assert.NotEqual(t, "own data", got, "%s: %s", origin, name)
			}
		}
		// The page cannot learn the CSRF token, but even with it the browser does not send the form.
		Eval[string](tab, fmt.Sprintf("forge(%q, %q)", drain, csrf))
		// A redirect still leads the window to the console. The sign-in and the console's script still work.
		tab.Open(page + "static/redirect?to=" + origin + "/workers/")
		tab.WaitText(".account", "alice")
		tab.Click("input[name=worker]")
		tab.Click(`[formaction$="/action/drain"]`)
		tab.WaitText("dialog", "Stops placing new work")
	}
	assert.False(t, m.Server().State().Drained(host), "the host is drained")
	assert.Zero(t, leaks.Load(), "requests in which the peer has seen the sign-in")
}

// A job can obtain a window that has the console's origin and no content security policy.
func TestUnconfinedWindowCannotUseSignIn(t *testing.T) {
	skipUnlessFull(t)
	for name, change := range map[string]func(*config.Config){
		"default":            func(*config.Config) {},
		"no policy":          func(cfg *config.Config) { cfg.UI.ContentSecurityPolicy = false },
		"framed by a portal": func(cfg *config.Config) { cfg.UI.AllowFramingFrom = "https://portal.example" },
	} {
		t.Run(name, func(t *testing.T) {
			tokens := writeTokens(t)
			c := harness.Start(t, 1, func(cfg *config.Config) {
				cfg.AdminTokenFile = tokens
				cfg.UI.ReverseProxy = true
				change(cfg)
			})
			console := c.Leader().WebURL()
			host := harness.NewHost(t)
			peer := startActionWorker(t, c, host, startHostileUI(t, host, new(atomic.Int32)))
			page := console + "/proxy/" + peer.ID() + "/"
			// The hosts of a cluster usually share a domain, and so are one site for the cookie.
			ownPort := startHostileUI(t, c.Leader().Config.Host, new(atomic.Int32))
			tab := Start(t)
			signIn(tab, console+"/", operateToken)
			tab.Open(ownPort + "/opener#" + page)
			tab.Follow("button")
			tab.Wait(`popup.document.body.innerText.includes("400 Bad Request")`)

			for _, attack := range []string{
				`embed("iframe", "src", popup.document)`,
				`embed("object", "data", popup.document)`,
				`popup.fetch("/").then(r => r.text())`,
				`popup.navigator.serviceWorker.register(own + "static/worker.js").then(() => "csrfToken", () => "")`,
			} {
				assert.NotContains(t, Eval[string](tab, attack), "csrfToken", "the attack has succeeded: %s", attack)
			}
		})
	}
}

// The executors page of a driver and the log page of a worker load their content with XMLHttpRequest.
func TestProxiedSparkUIWorksWithSignIn(t *testing.T) {
	skipUnlessFull(t)
	tab := Start(t)
	conf := map[string]string{"spark.ui.reverseProxy": "true"}
	c := realspark.NewCluster(t, realspark.Options{
		Kind: realspark.KindRaft, Masters: 1, Spark: newestSpark(t), Conf: conf,
		MasterArgs: []string{"--token-file", writeTokens(t)}, ReadToken: readToken,
	})
	m := c.StartMasters()
	w := c.StartWorkers(1, realspark.WorkerOptions{Cores: 1, Conf: conf})[0].WaitAlive()
	app := c.StartApp(realspark.AppOptions{Conf: conf}).WaitStarted()
	app.Run(1, 0)

	signIn(tab, m.WebURL()+"/proxy/"+app.ID+"/executors/", operateToken)
	tab.WaitText("#active-executors-table", "stderr")
	tab.Screenshot("proxied-executors")
	tab.Open(m.WebURL() + "/proxy/" + app.ID + "/")
	tab.WaitText("body", "Completed Jobs")
	tab.Open(m.WebURL() + "/proxy/" + w.ID + "/")
	tab.WaitText("body", "Running Executors")
	tab.Open(m.WebURL() + "/proxy/" + w.ID + "/logPage/?appId=" + app.ID +
		"&executorId=0&logType=stderr&byteLength=100")
	Eval[chromedp.Void](tab, `document.querySelector(".log-more-btn").click()`)
	tab.WaitText("#log-data", "Showing 200 Bytes")
	for _, message := range tab.Errors() {
		assert.Contains(t, message, "favicon", "console error")
	}
}
