package runner

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// testFetcher retries without delay.
var testFetcher = fetcher{stallTimeout: time.Minute}

// onlyEntries checks that dir contains exactly the given names.
func onlyEntries(t *testing.T, dir string, names ...string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	var got []string
	for _, e := range entries {
		got = append(got, e.Name())
	}
	assert.Equal(t, fmt.Sprint(names), fmt.Sprint(got), "entries of %s", dir)
}

func TestFetchFromFile(t *testing.T) {
	source := filepath.Join(t.TempDir(), "my job.jar")
	require.NoError(t, os.WriteFile(source, []byte("jar"), 0o600))
	escaped := strings.ReplaceAll(source, " ", "%20")
	for _, u := range []string{"file://" + escaped, "file:" + escaped, "local:" + escaped, "local://" + escaped,
		"FILE://localhost" + escaped, source, "file://" + escaped + "//"} {
		dir := t.TempDir()
		path, err := testFetcher.fetch(context.Background(), u, dir)
		if strings.HasSuffix(u, "//") {
			assert.Error(t, err, "%s: accepted a path with a trailing slash", u)
			onlyEntries(t, dir)
			continue
		}
		require.NoError(t, err, u)
		assert.Equal(t, filepath.Join(dir, "my job.jar"), path, u)
		assert.Equal(t, "jar", read(t, path), u)
		onlyEntries(t, dir, "my job.jar")
	}
}

func TestFetchKeepsExistingFile(t *testing.T) {
	dir := t.TempDir()
	path, err := testFetcher.fetch(context.Background(), "", dir)
	require.NoError(t, err)
	assert.Equal(t, dir, path, "empty URL")
	there := filepath.Join(dir, "a.jar")
	require.NoError(t, os.WriteFile(there, []byte("first"), 0o644))
	for _, u := range []string{"http://127.0.0.1:1/a.jar", "hdfs://nn/x/a.jar"} {
		path, err := testFetcher.fetch(context.Background(), u, dir)
		require.NoError(t, err, u)
		assert.Equal(t, there, path, u)
		assert.Equal(t, "first", read(t, there), u)
	}
	require.NoError(t, os.Symlink("/etc/passwd", filepath.Join(dir, "b.jar")))
	_, err = testFetcher.fetch(context.Background(), "http://127.0.0.1:1/b.jar", dir)
	assert.Error(t, err, "accepted a symbolic link as the jar")
}

func TestFetchAcceptsTheLongestName(t *testing.T) {
	source := filepath.Join(t.TempDir(), strings.Repeat("x", maxNameBytes))
	require.NoError(t, os.WriteFile(source, []byte("jar"), 0o644))
	path, err := testFetcher.fetch(t.Context(), source, t.TempDir())
	require.NoError(t, err, path)
	assert.Equal(t, "jar", read(t, path), path)
}

func TestFetchRejectsInvalidURLs(t *testing.T) {
	for u, mention := range map[string]string{
		"http://h":                               "absolute path",
		"http://h/":                              "valid file name",
		"http://h/a/..":                          "valid file name",
		"http://h/a/%2e%2e":                      "valid file name",
		"http://h/a/.":                           "valid file name",
		"http://h/%00":                           "valid file name",
		"http://h/stderr":                        "reserved",
		"http://h/stdout--2026-12-01.gz":         "reserved",
		"http://h/" + strings.Repeat("x", 300):   "valid file name",
		"file:relative.jar":                      "absolute path",
		"relative.jar":                           "absolute path",
		"http://h/%zz":                           "invalid jar URL",
		"http://h/\x7f":                          "invalid jar URL",
		"hdfs://nn/a.jar":                        `unsupported scheme "hdfs": use an http(s) URL`,
		"s3a://bucket/a.jar":                     "s3a",
		"spark://h:1/jars/a.jar":                 "spark",
		"file://other/a.jar":                     "must not have a host",
		"file:///no/such/a.jar":                  "no such file or directory on this worker",
		"file:///dev/zero":                       "not a regular file",
		"file:///tmp":                            "not a regular file",
		"file:///proc/self/status":               "size changed", // longer than its reported size, like a growing file
		"http://h/" + strings.Repeat("x/", 9000): "longer than 16384",
	} {
		dir := t.TempDir()
		path, err := testFetcher.fetch(context.Background(), u, dir)
		assert.ErrorContains(t, err, mention, "%.60s: %s", u, path)
		onlyEntries(t, dir)
	}
}

func TestNameIsLastElementDecoded(t *testing.T) {
	for text, want := range map[string]string{
		"http://h/a%2Fb.jar": "b.jar", "http://h/..%2F..%2Fetc%2Fpasswd": "passwd", "http://h/a.jar?x=/y#/z": "a.jar",
		"http://h/a.jar;v=1": "a.jar;v=1", "http://h/a.jar///": "a.jar", "/x/..a": "..a", "http://h/a\\b": `a\b`,
		"http://h/stdout.jar": "stdout.jar", "http://h/stderr-tools--1.jar": "stderr-tools--1.jar",
	} {
		_, got, err := parseJarURL(text)
		require.NoError(t, err, text)
		assert.Equal(t, want, got, text)
	}
}

func FuzzJarName(f *testing.F) {
	for _, seed := range []string{"http://h/a.jar", "file:///x/%2e%2e", "/a/b", "http://h/%00", "local:/x//",
		"http://u:p@h/a?b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, name, err := parseJarURL(text)
		if err != nil {
			return
		}
		assert.NotContains(t, []string{"", ".", ".."}, name, "the name of %q", text)
		assert.False(t, strings.ContainsAny(name, "/\x00"), "%q gives the name %q", text, name)
		assert.LessOrEqual(t, len(name), maxNameBytes, "length of the name of %q", text)
		joined := filepath.Join("/work/driver", name)
		assert.Equal(t, "/work/driver", filepath.Dir(joined), "%q leaves its directory: %q", text, joined)
	})
}

func serve(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.URL
}

func TestFetchOverHTTP(t *testing.T) {
	content := strings.Repeat("0123456789", 100_000)
	base := serve(t, func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		switch {
		case r.URL.Path == "/redirect.jar":
			http.Redirect(w, r, "/a.jar", http.StatusFound)
		case r.URL.Path == "/loop.jar":
			http.Redirect(w, r, "/loop.jar", http.StatusFound)
		case r.URL.Path == "/away.jar":
			http.Redirect(w, r, "file:///etc/passwd", http.StatusFound)
		case r.URL.Path == "/secret.jar" && (user != "u" || password != "pass"):
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == "/chunked.jar":
			w.(http.Flusher).Flush()
			_, _ = io.WriteString(w, content)
		case r.URL.Path == "/a.jar", r.URL.Path == "/secret.jar":
			w.Header().Set("Content-Length", strconv.Itoa(len(content)))
			_, _ = io.WriteString(w, content)
		default:
			http.NotFound(w, r)
		}
	})
	fetch := func(u string, f fetcher) (string, string, error) {
		dir := t.TempDir()
		path, err := f.fetch(t.Context(), u, dir)
		return path, dir, err
	}
	for _, u := range []string{base + "/a.jar", base + "/redirect.jar?x=1", base + "/chunked.jar",
		strings.Replace(base, "//", "//u:pass@", 1) + "/secret.jar"} {
		path, _, err := fetch(u, testFetcher)
		require.NoError(t, err, u)
		assert.Equal(t, content, read(t, path), u)
	}
	for u, mention := range map[string]string{
		"/none.jar": "404 Not Found", "/loop.jar": "more than 10 redirects",
		"/away.jar": `to "file"`, "/secret.jar": "401",
	} {
		_, dir, err := fetch(strings.Replace(base, "//", "//me:hunter2@", 1)+u+"?token=hunter2", testFetcher)
		require.ErrorContains(t, err, mention, u)
		assert.NotContains(t, err.Error(), "hunter2", u)
		onlyEntries(t, dir)
	}
	for _, path := range []string{"/a.jar", "/chunked.jar"} {
		_, dir, err := fetch(base+path, fetcher{stallTimeout: time.Minute, reserve: 1 << 60})
		assert.ErrorIs(t, err, unix.ENOSPC, "no room")
		assert.ErrorContains(t, err, "must stay free")
		onlyEntries(t, dir)
	}
}

func TestRedirectMustNotLeaveTLS(t *testing.T) {
	for schemes, allowed := range map[[2]string]bool{
		{"http", "http"}: true, {"http", "https"}: true, {"https", "https"}: true, {"https", "http"}: false,
	} {
		from := httptest.NewRequest(http.MethodGet, schemes[0]+"://h/a.jar", nil)
		to := httptest.NewRequest(http.MethodGet, schemes[1]+"://h/b.jar", nil)
		if err := checkRedirect(to, []*http.Request{from}); (err == nil) != allowed {
			t.Errorf("redirect from %s to %s: %v", schemes[0], schemes[1], err)
		}
	}
}

// Free space is checked while a file of unknown length arrives.
func TestFetchKeepsTheReserve(t *testing.T) {
	dir := tmpfs(t, "size=40m")
	base := serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		for block := make([]byte, 1<<20); r.Context().Err() == nil; {
			if _, err := w.Write(block); err != nil {
				return
			}
		}
	})
	_, err := fetcher{stallTimeout: time.Minute, reserve: 20 << 20}.fetch(t.Context(), base+"/a.jar", dir)
	assert.ErrorIs(t, err, unix.ENOSPC, "reserve")
	assert.ErrorContains(t, err, "must stay free")
	assert.ErrorContains(t, err, "disk is full")
	onlyEntries(t, dir)
}

func TestFetchRetriesBrokenConnection(t *testing.T) {
	content := strings.Repeat("abcdefghij", 50_000)
	var requests atomic.Int32
	base := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", strconv.Itoa(len(content)))
		if requests.Add(1) < 3 {
			_, _ = io.WriteString(w, content[:100_000])
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		}
		_, _ = io.WriteString(w, content)
	})
	dir := t.TempDir()
	path, err := testFetcher.fetch(t.Context(), base+"/a.jar", dir)
	require.NoError(t, err)
	assert.Equal(t, content, read(t, path))
	assert.EqualValues(t, 3, requests.Load())
	onlyEntries(t, dir, "a.jar")
}

func TestFetchGivesUp(t *testing.T) {
	var requests atomic.Int32
	base := serve(t, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if r.URL.Path == "/broken.jar" {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(w, "some")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})
	dir := t.TempDir()
	_, err := testFetcher.fetch(t.Context(), base+"/broken.jar", dir)
	assert.ErrorContains(t, err, "503")
	assert.EqualValues(t, 3, requests.Load())
	_, err = Fetch(t.Context(), base+"/slow.jar", dir, 50*time.Millisecond)
	assert.ErrorIs(t, err, errStalled, "stalled")
	ctx, cancel := context.WithCancel(context.Background())
	time.AfterFunc(50*time.Millisecond, cancel)
	_, err = testFetcher.fetch(ctx, base+"/slow.jar", dir)
	assert.ErrorIs(t, err, context.Canceled, "killed")
	_, err = testFetcher.fetch(t.Context(), "http://127.0.0.1:1/a.jar", dir)
	assert.ErrorIs(t, err, unix.ECONNREFUSED, "refused")
	onlyEntries(t, dir)
}

// A server cannot hold a driver's cores by sending slowly or exhaust memory with headers, and the target of a redirect
// does not learn the original URL.
func TestFetchFromHostileSources(t *testing.T) {
	base := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/drip.jar":
			for r.Context().Err() == nil {
				_, _ = io.WriteString(w, "x")
				w.(http.Flusher).Flush()
				time.Sleep(2 * time.Millisecond)
			}
		case "/headers.jar":
			for i := range 100 {
				w.Header().Set("X-"+strconv.Itoa(i), strings.Repeat("x", 4<<10))
			}
		case "/from.jar":
			http.Redirect(w, r, "/to.jar", http.StatusFound)
		case "/to.jar":
			_, _ = io.WriteString(w, "referer:"+r.Referer())
		}
	})
	dir := t.TempDir()
	_, err := (fetcher{stallTimeout: 100 * time.Millisecond}).fetch(t.Context(), base+"/drip.jar", dir)
	assert.ErrorIs(t, err, errStalled, "slow server")
	_, err = testFetcher.fetch(t.Context(), base+"/headers.jar", dir)
	assert.ErrorContains(t, err, "headers exceeded", "large headers")
	onlyEntries(t, dir)
	path, err := testFetcher.fetch(t.Context(), base+"/from.jar?token=hunter2", dir)
	require.NoError(t, err)
	assert.Equal(t, "referer:", read(t, path), "a redirect")
}
