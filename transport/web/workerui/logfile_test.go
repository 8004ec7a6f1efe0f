package workerui

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// The IDs contain dots, slashes, encoded forms of both, and links created by a job.
func TestNoPathLeavesTheWorkDirectory(t *testing.T) {
	f := newFixture(t)
	outside := t.TempDir()
	const secret = "a secret outside"
	for _, name := range []string{"stdout", "stderr", "0/stdout"} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(outside, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(outside, name), []byte(secret), 0o644))
	}
	f.write("app-1/0/stderr", "fine")
	f.write("app-2/0/stderr", "of another application")
	f.write("stderr", secret)
	f.write(".raftmaster-worker/stderr", secret)
	f.write("app-1/.hidden/stderr", secret)
	for link, to := range map[string]string{"link": outside, "app-1/up": "..", "app-1/out": outside,
		"app-1/0/stdout":    filepath.Join(outside, "stdout"),
		"app-1/0/stdout--1": filepath.Join(outside, "stdout"), "app-1/0/stdout--2": "../../app-2/0/stderr",
		"app-1/other": "../app-2/0"} {
		require.NoError(t, os.Symlink(to, filepath.Join(f.work, link)))
	}
	names := []string{"..", ".", "", "link", "app-1/..", "..%2f", "%2e%2e", "%252e%252e", "..%5c..", "/etc", "app-1%00",
		"up", "out", "other", "../app-2",
		outside, "%c0%ae%c0%ae", strings.Repeat("a", 300), "app-1", "0", ".raftmaster-worker", ".hidden"}
	for _, a := range names {
		for _, page := range []string{"/log/", "/logPage/", "/download/"} {
			for _, q := range []string{"driverId=" + a, "appId=" + a + "&executorId=0", "appId=app-1&executorId=" + a,
				"appId=" + a + "&executorId=" + a} {
				for _, logType := range []string{"stdout", "stderr"} {
					w := f.get(page + "?" + q + "&logType=" + logType)
					assert.NotEqual(t, http.StatusInternalServerError, w.Code, "%s %s %s", page, q, logType)
					assert.NotContains(t, w.Body.String(), secret, "%s %s %s", page, q, logType)
					assert.NotContains(t, w.Body.String(), "of another", "%s %s %s", page, q, logType)
				}
			}
		}
	}
	_, body := f.logOf(stderrOfApp1)
	assert.Equal(t, "fine", body)
	_, body = f.logOf("appId=app-1&executorId=0&logType=stdout")
	assert.Empty(t, body, "links count as parts of a log")
}

// Reading a named pipe would block, and reading a device could have side effects.
func TestOnlyRegularFiles(t *testing.T) {
	f := newFixture(t)
	f.write("app-1/0/stderr--1", "before\n")
	require.NoError(t, syscall.Mkfifo(filepath.Join(f.work, "app-1/0/stderr"), 0o644))
	require.NoError(t, os.Mkdir(filepath.Join(f.work, "app-1/0/stderr--dir"), 0o755))
	head, body := f.logOf(stderrOfApp1)
	assert.Equal(t, "before\n", body)
	assert.Regexp(t, `^==== Bytes 0-7 of 7 of`, head)
	// Replace a file with a named pipe or a link after it was listed.
	for _, replace := range []func(string) error{
		func(p string) error { return syscall.Mkfifo(p, 0o644) },
		func(p string) error { return os.Symlink("/etc/hostname", p) },
	} {
		path := f.write("app-1/1/stdout--1", "text")
		l := f.list("app-1", "1", "stdout")
		require.NoError(t, os.Remove(path))
		require.NoError(t, replace(path))
		r := l.reader(context.Background())
		n, err := r.Read(make([]byte, 10))
		assert.Zero(t, n)
		assert.Error(t, err)
		r.close()
		l.close()
		require.NoError(t, os.Remove(path))
	}
}

// list opens the log of an executor.
func (f *fixture) list(app, executor, logType string) *logFiles {
	f.t.Helper()
	l, _, err := f.handler().openLog(context.Background(), logQuery{names: []string{app, executor}, logType: logType})
	require.NoError(f.t, err)
	return l
}

// Only the requested part of a 10 GiB log is read.
func TestHugeLog(t *testing.T) {
	f := newFixture(t)
	const size = 10 << 30
	path := f.write("app-1/0/stderr", "beginning")
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = file.WriteAt([]byte("the end"), size-7)
	require.NoError(t, err)
	require.NoError(t, file.Close())
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	head, body := f.logOf(stderrOfApp1 + "&byteLength=7")
	assert.Equal(t, "the end", body)
	assert.Contains(t, head, fmt.Sprintf("Bytes %d-%d of %d of", size-7, size, size))
	_, body = f.logOf(stderrOfApp1 + "&offset=0&byteLength=9")
	assert.Equal(t, "beginning", body)
	w := f.do(http.MethodGet, "/download/?"+stderrOfApp1, "Range", "bytes=-7")
	assert.Equal(t, "the end", w.Body.String())
	assert.Equal(t, fmt.Sprintf("bytes %d-%d/%d", size-7, size-1, size), w.Header().Get("Content-Range"))
	mustContain(t, f.get("/logPage/?"+stderrOfApp1+"&byteLength=7").Body.String(), "the end")
	runtime.ReadMemStats(&after)
	assert.LessOrEqual(t, after.TotalAlloc-before.TotalAlloc, uint64(64<<20), "bytes allocated")
}

// If a file grows, shrinks, is rolled or is removed during a read, the result is a prefix of the listed content.
func TestLogThatChanges(t *testing.T) {
	f := newFixture(t)
	path := f.write("app-1/0/stderr", "0123456789")
	read := func(change func()) (string, error) {
		l := f.list("app-1", "0", "stderr")
		defer l.close()
		r := l.reader(context.Background())
		defer r.close()
		change()
		b, err := io.ReadAll(r)
		return string(b), err
	}
	got, err := read(func() {
		require.NoError(t, os.WriteFile(path, []byte("0123456789abc"), 0o644))
	})
	assert.Equal(t, "0123456789", got, "grown")
	assert.NoError(t, err)
	got, err = read(func() { require.NoError(t, os.Truncate(path, 4)) })
	assert.Equal(t, "0123", got, "truncated")
	assert.ErrorIs(t, err, io.ErrUnexpectedEOF)
	rolled := filepath.Join(filepath.Dir(path), "stderr--2026")
	got, err = read(func() {
		require.NoError(t, os.Rename(path, rolled))
		require.NoError(t, os.WriteFile(path, []byte("newer"), 0o644))
	})
	assert.Equal(t, "0123", got, "rolled")
	assert.NoError(t, err)
	_, body := f.logOf(stderrOfApp1)
	assert.Equal(t, "0123newer", body, "after that")
	got, err = read(func() { require.NoError(t, os.Remove(rolled)) })
	assert.Empty(t, got, "removed")
	assert.Error(t, err)
}

// While a log is rolled continuously, every response has its lines in order.
func TestLogUnderRolling(t *testing.T) {
	f := newFixture(t)
	dir := filepath.Dir(f.write("app-1/0/stderr", ""))
	stop, done := make(chan struct{}), make(chan error, 1)
	go func() {
		var err error
		for i := 0; err == nil; i++ {
			select {
			case <-stop:
				done <- nil
				return
			default:
			}
			active := filepath.Join(dir, "stderr")
			if err = os.WriteFile(active, []byte(fmt.Sprintf("%08d\n", i)), 0o644); err == nil {
				err = os.Rename(active, filepath.Join(dir, fmt.Sprintf("stderr--%08d", i)))
			}
			if i >= 20 && err == nil {
				err = os.Remove(filepath.Join(dir, fmt.Sprintf("stderr--%08d", i-20)))
			}
		}
		done <- err
	}()
	shown := 0
	for range 300 {
		_, body := f.logOf(stderrOfApp1)
		if strings.HasPrefix(body, "Error getting logs") {
			continue
		}
		last := ""
		for _, line := range strings.SplitAfter(body, "\n") {
			if len(line) == 9 && line <= last {
				t.Fatalf("out of order: %q", body)
			}
			last = line
			shown++
		}
	}
	close(stop)
	require.NoError(t, <-done)
	assert.NotZero(t, shown, "no request succeeded")
}

// Lengths are cached, a corrupt file contributes its readable part, and a compressed copy of an existing file is
// skipped.
func TestCompressedParts(t *testing.T) {
	f := newFixture(t)
	whole := gzipped(t, strings.Repeat("compressed line\n", 1000))
	f.write("app-1/0/stderr--1.gz", whole)
	f.write("app-1/0/stderr--2.gz", "no gzip at all")
	f.write("app-1/0/stderr--3", "plain\n")
	f.write("app-1/0/stderr--3.gz", gzipped(t, "plain\n"))
	f.write("app-1/0/stderr", "end\n")
	h := f.handler()
	for range 2 {
		body := serve(h, http.MethodGet, "/log/?"+stderrOfApp1).Body.String()
		mustContain(t, body, "==== Bytes 0-16010 of 16010 of ", "compressed line\nplain\nend\n")
	}
	assert.Len(t, h.lengths.entries, 2, "lengths cached")
	f.write("app-1/0/stderr--1.gz", whole[:len(whole)-12])
	body := serve(h, http.MethodGet, "/log/?"+stderrOfApp1).Body.String()
	mustContain(t, body, "end\n")
	h = f.handler()
	h.lengths.capacity = 1
	serve(h, http.MethodGet, "/log/?"+stderrOfApp1)
	assert.Len(t, h.lengths.entries, 1, "lengths cached")
}

// A log with more compressed files than the configured cache size is decompressed only once.
func TestLengthsOfOneLogFitInTheCache(t *testing.T) {
	f := newFixture(t)
	f.opts.CompressedLogLengths = 1
	for i := range 3 {
		f.write(fmt.Sprintf("app-1/0/stderr--%d.gz", i), gzipped(t, "line\n"))
	}
	h := f.handler()
	for range 2 {
		mustContain(t, serve(h, http.MethodGet, "/log/?"+stderrOfApp1).Body.String(), "Bytes 0-15 of 15")
		h.measureTimeout = -1 // only cached lengths are available from now on
	}
}

func TestDecompressionTimesOut(t *testing.T) {
	f := newFixture(t)
	f.write("app-1/0/stderr--1.gz", gzipped(t, strings.Repeat("\x00", 1<<20)))
	ctx, cancel := context.WithDeadline(context.Background(), time.Now().Add(-time.Second))
	defer cancel()
	l, _, err := f.handler().openLog(ctx, logQuery{names: []string{"app-1", "0"}, logType: "stderr"})
	assert.Nil(t, l)
	assert.ErrorContains(t, err, "timed out decompressing")
}

// If there are too many rolled files, pages and downloads show a notice and the newest ones.
func TestManyRolledFiles(t *testing.T) {
	f := newFixture(t)
	h := f.handler()
	h.maxFiles = 3
	for i := range 5 {
		f.write(fmt.Sprintf("app-1/0/stderr--%d", i), fmt.Sprintf("file %d\n", i))
	}
	f.write("app-1/0/stderr", "end\n")
	want := "[raftmaster worker: older log files omitted: only the newest 3 are shown; see " + f.work +
		"/app-1/0/]\nfile 2\nfile 3\nfile 4\nend\n"
	head := fmt.Sprintf("==== Bytes 0-%d of %d of %s/app-1/0/stderr ====\n", len(want), len(want), f.work)
	assert.Equal(t, head+want, serve(h, http.MethodGet, "/log/?"+stderrOfApp1).Body.String())
	assert.Equal(t, want, serve(h, http.MethodGet, "/download/?"+stderrOfApp1).Body.String())
	require.NoError(t, os.Remove(filepath.Join(f.work, "app-1/0/stderr--0")))
	require.NoError(t, os.Remove(filepath.Join(f.work, "app-1/0/stderr--1")))
	mustNotContain(t, serve(h, http.MethodGet, "/log/?"+stderrOfApp1).Body.String(), "omitted")
}

// The tail of a log is available even if its rolled files are slow to decompress.
func TestTailDoesNotDependOnRolledFiles(t *testing.T) {
	f := newFixture(t)
	f.write("app-1/0/stderr--1.gz", gzipped(t, "before\n"))
	f.write("app-1/0/stderr", "end\n")
	h := f.handler()
	h.measureTimeout = -1
	page := func() string { return serve(h, http.MethodGet, "/log/?"+stderrOfApp1).Body.String() }
	mustContain(t, page(), "omitted: timed out decompressing stderr--1.gz", "]\nend\n")

	// A download is complete and caches the length for later pages.
	assert.Equal(t, "before\nend\n", serve(h, http.MethodGet, "/download/?"+stderrOfApp1).Body.String())
	mustContain(t, page(), "Bytes 0-11 of 11", "====\nbefore\nend\n")
	h.tailTimeout = -1
	mustContain(t, page(), "Bytes 7-11 of 11", "====\nend\n")
}

// A rolled file that was truncated or corrupted, for example by a crash of the host, does not hide the newer files.
func TestCorruptFileDoesNotHideNewerOnes(t *testing.T) {
	text := make([]byte, 60_000)
	for i := range text { // poorly compressible, so that the corruption is in the middle of the data
		text[i] = 'a' + byte(i*i>>3^i*7919>>5)%26
	}
	compressed := gzipped(t, string(text))
	half := len(compressed) / 2
	for name, c := range map[string]struct{ file, prefix string }{
		"truncated":   {compressed[:half], string(text[:100])},
		"zeroed tail": {compressed[:half] + strings.Repeat("\x00", half), string(text[:100])},
		"all zeros":   {strings.Repeat("\x00", half), "live\n"},
	} {
		f := newFixture(t)
		f.write("app-1/0/stderr--1.gz", c.file)
		f.write("app-1/0/stderr", "live\n")
		whole := f.get("/download/?" + stderrOfApp1).Body.String()
		_, body := f.logOf(stderrOfApp1 + "&offset=0&byteLength=1000000")
		assert.Regexp(t, `live\n$`, body, name)
		assert.Equal(t, c.prefix, body[:min(len(body), len(c.prefix))], name)
		assert.Equal(t, whole, body, "%s: the page differs from the download", name)
	}
}

// For any division of a log into files and requests, the parts add up to the whole log.
func TestPartsMakeTheWhole(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		f := newFixture(t)
		var whole []byte
		for i := range rapid.IntRange(0, 4).Draw(r, "rolled") {
			b := rapid.SliceOfN(rapid.Byte(), 0, 200).Draw(r, "file")
			name, content := fmt.Sprintf("driver-1/stdout--%d", i), string(b)
			if rapid.Bool().Draw(r, "compressed") {
				name, content = name+".gz", gzipped(t, content)
			}
			f.write(name, content)
			whole = append(whole, b...)
		}
		active := rapid.SliceOfN(rapid.Byte(), 0, 200).Draw(r, "active")
		f.write("driver-1/stdout", string(active))
		whole = append(whole, active...)
		cuts := rapid.SliceOfN(rapid.IntRange(0, len(whole)), 0, 5).Draw(r, "cuts")
		cuts = append(cuts, 0, len(whole))
		slices.Sort(cuts)
		h := f.handler()
		var parts, downloaded []byte
		for i, from := range cuts[:len(cuts)-1] {
			to := cuts[i+1]
			w := serve(h, http.MethodGet,
				fmt.Sprintf("/log/?driverId=driver-1&logType=stdout&offset=%d&byteLength=%d", from, to-from))
			head, body, _ := strings.Cut(w.Body.String(), "\n")
			if want := fmt.Sprintf("==== Bytes %d-%d of %d of ", from, to, len(whole)); !strings.HasPrefix(head, want) {
				r.Fatalf("%s, want %s", head, want)
			}
			parts = append(parts, body...)
			if to > from {
				w := serve(h, http.MethodGet, "/download/?driverId=driver-1&logType=stdout", "Range",
					fmt.Sprintf("bytes=%d-%d", from, to-1))
				downloaded = append(downloaded, w.Body.Bytes()...)
			}
		}
		require.Equal(r, string(whole), string(parts))
		require.Equal(r, string(whole), string(downloaded))
		require.NoError(r, os.RemoveAll(f.work))
	})
}

// FuzzLogRequests checks that no parameters cause a server error or expose a file other than the named log.
func FuzzLogRequests(f *testing.F) {
	fix := newFixture(f)
	fix.write("app-1/0/stderr", "inside")
	fix.write("stderr", "a secret beside")
	for _, s := range [][5]string{{"app-1", "0", "", "stderr", "3"}, {"..", "..", "", "stderr", "-1"},
		{"", "", "../../x", "stdout", ""},
		{"app-1", "./0", "", "stderr", "x"}, {"a\x00", "<b>", "", "<i>", "99999999999"},
		{"app-1", "0/../0", "", "stderr", "0"}} {
		f.Add(s[0], s[1], s[2], s[3], s[4], uint8(7))
	}
	h := fix.handler()
	f.Fuzz(func(t *testing.T, app, executor, driver, logType, number string, given uint8) {
		q := url.Values{}
		for i, p := range []struct {
			name, value string
		}{{"appId", app}, {"executorId", executor}, {"driverId", driver}, {"logType", logType},
			{"offset", number}, {"byteLength", number}} {
			if given&(1<<i) != 0 {
				q.Set(p.name, p.value)
			}
		}
		for _, page := range []string{"/log/?", "/logPage/?", "/download/?"} {
			w := serve(h, http.MethodGet, page+q.Encode())
			body := w.Body.String()
			require.Less(t, w.Code, 500, "%s%s: %s", page, q.Encode(), body)
			require.NotContains(t, body, "a secret", page+q.Encode())
			if (app != "app-1" || executor != "0") && page != "/logPage/?" && !strings.Contains(q.Encode(), "inside") {
				require.NotContains(t, body, "inside", "%s%s shows a log under another name", page, q.Encode())
			}
		}
	})
}
