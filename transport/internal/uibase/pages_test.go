package uibase

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
)

func getStatic(target string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(http.MethodGet, StaticPath+target, nil), httptest.NewRecorder()
	r.Header.Set("Accept-Encoding", "gzip")
	ServeStatic(w, r)
	return w
}

func readAsset(t *testing.T, name string) []byte {
	t.Helper()
	content, err := os.ReadFile("assets/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func TestStaticFilesFitTheirBudget(t *testing.T) {
	size := 0
	for name := range staticVersions() {
		size += getStatic(name).Body.Len()
	}
	lines := bytes.Count(readAsset(t, "static/console.js"), []byte("\n"))
	t.Logf("%d bytes gzipped; the script has %d lines", size, lines)
	if size == 0 || size > 30_000 || lines > 500 {
		t.Error("want at most 30,000 bytes and 500 lines")
	}
}

func TestStaticFileIsCachedOnlyUnderItsVersion(t *testing.T) {
	for version, want := range map[string]bool{staticVersions()["console.css"]: true, "other": false} {
		head := getStatic("console.css?v=" + version).Header()
		if strings.Contains(head.Get("Cache-Control"), "immutable") != want ||
			!strings.HasPrefix(head.Get("Content-Type"), "text/css") {
			t.Errorf("version %s: %v", version, head)
		}
	}
	for _, name := range []string{"", "missing.js", "../layout.html"} {
		if w := getStatic(name); w.Code != http.StatusNotFound {
			t.Errorf("%q: status %d", name, w.Code)
		}
	}
}

func TestIdiomorphMatchesItsChecksum(t *testing.T) {
	sum := fmt.Sprintf("SHA-256: %x\n", sha256.Sum256(readAsset(t, "static/idiomorph.min.js")))
	if !bytes.Contains(readAsset(t, "idiomorph.LICENSE"), []byte(sum)) {
		t.Errorf("idiomorph.LICENSE does not record %s", sum)
	}
}

func TestFormatBytes(t *testing.T) {
	sizes := map[int64]string{-1: "–", 0: "0 B", 512 << 20: "512 MiB", 3 << 29: "1.5 GiB", 2 << 40: "2 TiB"}
	for n, want := range sizes {
		if got := formatBytes(n); got != want {
			t.Errorf("formatBytes(%d) = %q, want %q", n, got, want)
		}
	}
}

func TestSentence(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "no leader": "No leader.", "done.": "Done.", "spark.cores.max is 0": "spark.cores.max is 0.",
		"worker-1 is dead": "worker-1 is dead.", "échec": "échec.",
	} {
		if got := sentence(text); got != want {
			t.Errorf("sentence(%q) = %q, want %q", text, got, want)
		}
	}
}
