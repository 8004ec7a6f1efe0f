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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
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
	require.NoError(t, err)
	return content
}

func TestStaticFilesFitTheirBudget(t *testing.T) {
	size := 0
	for name := range staticVersions() {
		size += getStatic(name).Body.Len()
	}
	lines := bytes.Count(readAsset(t, "static/console.js"), []byte("\n"))
	t.Logf("%d bytes gzipped; the script has %d lines", size, lines)
	assert.NotZero(t, size)
	assert.LessOrEqual(t, size, 30_000)
	assert.LessOrEqual(t, lines, 500)
}

func TestStaticFileIsCachedOnlyUnderItsVersion(t *testing.T) {
	for version, want := range map[string]bool{staticVersions()["console.css"]: true, "other": false} {
		head := getStatic("console.css?v=" + version).Header()
		assert.Equal(t, want, strings.Contains(head.Get("Cache-Control"), "immutable"), "version %s: %v", version, head)
		assert.Regexp(t, `^text/css`, head.Get("Content-Type"), "version %s: %v", version, head)
	}
	for _, name := range []string{"", "missing.js", "../layout.html"} {
		assert.Equal(t, http.StatusNotFound, getStatic(name).Code, "%q", name)
	}
}

func TestIdiomorphMatchesItsChecksum(t *testing.T) {
	sum := fmt.Sprintf("SHA-256: %x\n", sha256.Sum256(readAsset(t, "static/idiomorph.min.js")))
	assert.Contains(t, string(readAsset(t, "idiomorph.LICENSE")), sum, "idiomorph.LICENSE does not record the checksum")
}

func TestFormatBytes(t *testing.T) {
	sizes := map[int64]string{-1: "–", 0: "0 B", 512 << 20: "512 MiB", 3 << 29: "1.5 GiB", 2 << 40: "2 TiB"}
	for n, want := range sizes {
		assert.Equal(t, want, formatBytes(n), "formatBytes(%d)", n)
	}
}

func TestSentence(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "no leader": "No leader.", "done.": "Done.", "spark.cores.max is 0": "spark.cores.max is 0.",
		"worker-1 is dead": "worker-1 is dead.", "échec": "échec.",
	} {
		assert.Equal(t, want, sentence(text), "sentence(%q)", text)
	}
}
