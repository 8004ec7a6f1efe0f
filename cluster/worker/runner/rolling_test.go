package runner

import (
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// testRollSize is the smallest size that Spark allows.
const testRollSize = 81920

func TestRolledNames(t *testing.T) {
	at := time.Date(2026, 3, 4, 5, 6, 7, 89*int(time.Millisecond), time.Local)
	for policy, want := range map[Rolling]string{
		{MaxSize: 1}:                 "--2026-03-04--05-06-07--0089",
		{Interval: 90 * time.Second}: "--2026-03-04--05-06-07",
		{Interval: time.Minute}:      "--2026-03-04--05-06",
		{Interval: time.Hour}:        "--2026-03-04--05",
		{Interval: 24 * time.Hour}:   "--2026-03-04",
	} {
		assert.Equal(t, want, policy.suffix(at), "%+v: suffix", policy)
	}
	hourly := Rolling{Interval: time.Hour}
	for _, now := range []int64{3_600_001, 7_200_000} {
		assert.EqualValues(t, 7_200_000, hourly.next(time.UnixMilli(now)), "next(%d)", now)
	}
}

// logs reads the rolled files of a log in order, then the active one.
func logs(t *testing.T, active string) (names []string, contents []string) {
	t.Helper()
	entries, err := os.ReadDir(filepath.Dir(active))
	require.NoError(t, err)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), filepath.Base(active)+"--") {
			names = append(names, e.Name())
		}
	}
	sort.Strings(names)
	for _, name := range append(slices.Clone(names), filepath.Base(active)) {
		path := filepath.Join(filepath.Dir(active), name)
		if !strings.HasSuffix(name, gzipSuffix) {
			contents = append(contents, read(t, path))
			continue
		}
		file, err := os.Open(path)
		require.NoError(t, err)
		unpacker, err := gzip.NewReader(file)
		require.NoError(t, err)
		text, err := io.ReadAll(unpacker)
		require.NoError(t, err)
		require.NoError(t, file.Close())
		contents = append(contents, string(text))
	}
	return names, contents
}

func TestRollingBySizeLosesNothing(t *testing.T) {
	for _, compress := range []bool{false, true} {
		r := newRunner(t)
		s := shell(r, "app/0", `i=0; while [ $i -lt 40000 ]; do echo "line $i"; i=$((i+1)); done; echo done >&2`)
		s.Header, s.TruncateStderr = "header\n", true
		s.Rolling = &Rolling{MaxSize: testRollSize, Compress: compress}
		p := start(t, r, s)
		require.Zero(t, waitFor(t, p).Code, "exit code")
		waitAllReaped(t, r)
		for _, c := range p.copiers {
			<-c.done
		}
		names, contents := logs(t, s.path("stdout"))
		all := strings.Split(strings.TrimSpace(strings.Join(contents, "")), "\n")
		require.GreaterOrEqual(t, len(names), 4, "compress %v: files %q", compress, names)
		require.Equal(t, 40000, len(all), "compress %v: lines in %q", compress, names)
		// Files rolled in the same millisecond may sort out of order, so only the set of lines is checked.
		seen := map[string]bool{}
		for _, line := range all {
			seen[line] = true
		}
		assert.Equal(t, 40000, len(seen), "different lines")
		for i, text := range contents {
			assert.LessOrEqual(t, len(text), testRollSize, "size of file %d", i)
		}
		for _, name := range names {
			assert.Equal(t, compress, strings.HasSuffix(name, gzipSuffix), "name %s", name)
		}
		assert.Equal(t, "header\ndone\n", read(t, s.path("stderr")), "stderr")
	}
}

// newTestCopier returns a copier without a pipe. The test calls Write.
func newTestCopier(t *testing.T, path string, policy Rolling, clock *fakeClock) *copier {
	t.Helper()
	file, err := openLog(path, 0)
	require.NoError(t, err)
	c := newCopier(file, policy, clock.Now, hclog.NewNullLogger())
	t.Cleanup(c.closeFile)
	return c
}

func writeLog(t *testing.T, c *copier, text string) {
	t.Helper()
	_, err := io.WriteString(c, text)
	require.NoError(t, err)
	c.compressing.Wait()
}

func TestRollingByTimeKeepsTheNewest(t *testing.T) {
	clock := newFakeClock()
	path := filepath.Join(t.TempDir(), "stdout")
	for _, own := range []string{path + "-of-the-user", path + "--0000.txt"} {
		require.NoError(t, os.WriteFile(own, nil, 0o644))
	}
	c := newTestCopier(t, path, Rolling{Interval: time.Minute, MaxRetained: 2}, clock)
	for _, letter := range "abcdef" {
		writeLog(t, c, string(letter)+"\n")
		clock.Advance(61 * time.Second)
	}
	_, contents := logs(t, path)
	assert.Equal(t, []string{"d\n", "e\n", "f\n"}, contents, "contents")
	assert.True(t, exists(path+"-of-the-user"), "a user's file was removed")
}

func TestRollingNameClash(t *testing.T) {
	clock := newFakeClock()
	path := filepath.Join(t.TempDir(), "stdout")
	policy := Rolling{MaxSize: 4}
	c := newTestCopier(t, path, policy, clock)
	require.NoError(t, os.WriteFile(path+policy.suffix(clock.Now())+gzipSuffix, []byte("taken"), 0o644))
	for _, text := range []string{"1111", "2222", "3333"} {
		writeLog(t, c, text)
	}
	base := path + policy.suffix(clock.Now())
	assert.Equal(t, "1111", read(t, base+"--0"), "rolled files do not have the names that Spark uses after a clash")
	assert.Equal(t, "2222", read(t, base+"--1"))
	assert.Equal(t, "3333", read(t, path))
	assert.NoFileExists(t, base)
}

func TestFullDiskDropsOutputAndMarksTheGap(t *testing.T) {
	dir := tmpfs(t, "size=1m")
	path := filepath.Join(dir, "stdout")
	c := newTestCopier(t, path, Rolling{MaxSize: testRollSize}, newFakeClock())
	ballast := fill(t, dir)
	writeLog(t, c, "lost\n")
	writeLog(t, c, "lost\n")
	require.NoError(t, os.Remove(ballast))
	writeLog(t, c, "found\n")
	want := "\n[raftmaster worker: 10 bytes of output dropped: write " + path + ": no space left on device]\nfound\n"
	assert.Equal(t, want, read(t, path), "log")
}

// A daemon that called setsid keeps the pipe open. That must not delay the exit or leak the copiers.
func TestPipeHeldByDaemon(t *testing.T) {
	t.Parallel()
	r := newRunner(t)
	s := shell(r, "app/0",
		`setsid sh -c 'echo $$ > daemon; exec sleep 600' & while [ ! -s daemon ]; do sleep 0.01; done; echo bye; exit 4`)
	s.Rolling = &Rolling{MaxSize: testRollSize}
	p := start(t, r, s)
	daemon := pidIn(t, filepath.Join(s.Dir, "daemon"))
	defer func() { _ = unix.Kill(daemon, unix.SIGKILL) }()
	assert.Equal(t, 4, waitFor(t, p).Code)
	assert.Equal(t, "bye\n", read(t, s.path("stdout")))
	waitAllReaped(t, r)
	for _, c := range p.copiers {
		select {
		case <-c.done:
		case <-time.After(30 * time.Second):
			t.Fatal("copier did not stop")
		}
	}
}

// A job can replace a rolled file with a named pipe or a link. Compression must neither block on one nor follow the
// other.
func TestPipeInPlaceOfARolledFile(t *testing.T) {
	dir := t.TempDir()
	fifo, link, other := filepath.Join(dir, "stdout--1"), filepath.Join(dir, "stdout--2"), filepath.Join(dir, "other")
	require.NoError(t, unix.Mkfifo(fifo, 0o600))
	require.NoError(t, os.WriteFile(other, []byte("x"), 0o600))
	require.NoError(t, os.Symlink(other, link))
	for _, path := range []string{fifo, link} {
		ended := make(chan error, 1)
		go func() { ended <- gzipFile(path) }()
		select {
		case err := <-ended:
			assert.Error(t, err, "%s was compressed", path)
			assert.NoFileExists(t, path+gzipSuffix)
		case <-time.After(10 * time.Second):
			t.Fatalf("compression of %s blocks", path)
		}
	}
}
