package masterui

import (
	_ "embed" // for the page templates
	"html/template"
	"net/http"
	"net/url"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
)

var (
	//go:embed assets/environment.html
	environmentHTML string

	environmentTemplate = uibase.ParsePage("environment", environmentHTML)
)

// pageBase holds the fields that all templates can use.
type pageBase struct {
	Title, Nonce, Root string
	S                  adminapi.Status
	Links              linker
	// Kill enables the kill buttons, whose forms carry CSRF.
	Kill bool
	CSRF string
}

func (h *Handler) newPage(r *http.Request, title string, st adminapi.Status) pageBase {
	return pageBase{
		Title: title, Nonce: uibase.Nonce(r.Context()), Root: h.root, S: st,
		Links: linker{proxy: h.opts.ReverseProxy, root: h.root}, Kill: h.refusal(r, "kill") == nil, CSRF: h.csrfOf(r),
	}
}

// linker builds links to the UIs of workers and applications, directly or through /proxy/.
type linker struct {
	proxy bool
	root  string
}

// To returns the link to the UI that a worker or application has registered.
func (l linker) To(id, uiURL string) string {
	if uiURL == "" || !l.proxy {
		return uiURL
	}
	return l.root + "/proxy/" + url.PathEscape(id) + "/"
}

func (h *Handler) writePage(w http.ResponseWriter, r *http.Request, status int, tmpl *template.Template, data any) {
	body, err := uibase.RenderPage(tmpl, h.opts.Now(), data)
	if err != nil {
		h.opts.Log.Error("failed to render page", "path", r.URL.Path, "error", err)
		h.writeError(w, r, errInternal)
		return
	}
	uibase.WriteBody(w, r, status, uibase.HTML, body)
}

func appIsActive(a adminapi.App) bool       { return a.Active }
func driverIsActive(d adminapi.Driver) bool { return d.Active }
func workerIsAlive(w adminapi.Worker) bool  { return w.State == adminapi.StateAlive }

// partition splits list into the elements that match and the rest, keeping their order.
func partition[T any](list []T, match func(T) bool) (matching, rest []T) {
	for _, v := range list {
		if match(v) {
			matching = append(matching, v)
		} else {
			rest = append(rest, v)
		}
	}
	return matching, rest
}
