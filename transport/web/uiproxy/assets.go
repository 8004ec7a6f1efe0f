package uiproxy

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
)

// maxPageHead covers the head and the navigation bar of a worker's page, which name all its assets.
const maxPageHead = 16 << 10

// assetLink matches a link up to the directory of the assets.
var assetLink = regexp.MustCompile(`( (?:src|href)=")[^"?]*/static/`)

// isWorkerPage reports whether the request is for one of the two HTML pages of Spark's worker. Drivers have neither.
func (t *proxyTarget) isWorkerPage() bool { return t.rest == "/" || t.rest == "/logPage/" }

// relinkAssets makes a worker's page load its styles and scripts from that worker. With spark.ui.reverseProxy, Spark's
// worker ignores X-Forwarded-Context and expects them on the master (deploy/worker/Worker.scala, changeMaster).
func (t *proxyTarget) relinkAssets(resp *http.Response) error {
	if !t.isWorkerPage() || !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") {
		return nil
	}
	head, err := io.ReadAll(io.LimitReader(resp.Body, maxPageHead))
	if err != nil {
		return fmt.Errorf("read worker page: %w", err)
	}
	head = assetLink.ReplaceAll(head, []byte("${1}"+strings.ReplaceAll(t.prefix, "$", "$$")+"/static/"))
	resp.Header.Del("Content-Length")
	resp.ContentLength = -1
	resp.Body = readCloser{io.MultiReader(bytes.NewReader(head), resp.Body), resp.Body}
	return nil
}
