package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	"pgregory.net/rapid"
)

const app1, app2 = "app-20260101000000-0001", "app-20260101000000-0002"

// node models a directory entry.
type node struct {
	name     string
	kind     string // "file", "dir", "link"
	age      time.Duration
	children []*node
}

func genNode(depth int, name string) *rapid.Generator[*node] {
	return rapid.Custom(func(t *rapid.T) *node {
		kinds := []string{"file", "link", "dir", "dir"}
		if depth == 0 {
			kinds = []string{"dir", "dir", "dir", "dir", "file", "link"}
		} else if depth > 3 {
			kinds = kinds[:2]
		}
		n := &node{name: name, kind: rapid.SampledFrom(kinds).Draw(t, "kind"),
			age: rapid.SampledFrom([]time.Duration{30, 90, 150, 150, 150}).Draw(t, "age") * time.Minute}
		if n.kind == "dir" {
			for i := range rapid.IntRange(0, 3).Draw(t, "children") {
				n.children = append(n.children, genNode(depth+1, fmt.Sprintf("n%d", i)).Draw(t, "child"))
			}
		}
		return n
	})
}

// build creates the tree. It sets times bottom-up, because creating an entry modifies its parent.
func (n *node) build(dir, outside string, now time.Time) error {
	path := filepath.Join(dir, n.name)
	var err error
	switch n.kind {
	case "file":
		err = os.WriteFile(path, []byte("x"), 0o644)
	case "link":
		err = os.Symlink(outside, path)
	case "dir":
		err = os.Mkdir(path, 0o755)
		for _, c := range n.children {
			err = errors.Join(err, c.build(path, outside, now))
		}
	}
	at := unix.NsecToTimeval(now.Add(-n.age).UnixNano())
	return errors.Join(err, unix.Lutimes(path, []unix.Timeval{at, at}))
}

// newest returns the smallest age in the tree.
func (n *node) newest() time.Duration {
	age := n.age
	for _, c := range n.children {
		age = min(age, c.newest())
	}
	return age
}

// list returns every path below dir with its type.
func list(dir string) ([]string, error) {
	var all []string
	err := filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if path != dir {
			all = append(all, fmt.Sprint(path, e.Type()))
		}
		return err
	})
	return all, err
}

// TestCleanerAgreesWithModel cleans random trees and compares the remaining entries with a model.
func TestCleanerAgreesWithModel(t *testing.T) {
	base := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		work, err := os.MkdirTemp(base, "work")
		outside := filepath.Join(base, "outside", "deep")
		require.NoError(t, err)
		require.NoError(t, os.MkdirAll(outside, 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(outside, "precious"), nil, 0o644))
		c := NewCleaner(work, 2*time.Hour)
		now := time.Now()
		var want, kept []string
		for i := range rapid.IntRange(0, 6).Draw(t, "directories") {
			name := rapid.SampledFrom([]string{
				"app-20260101000000-000%d", "driver-20260101000000-000%d", ".hidden-%d", "x%d",
			}).Draw(t, "name")
			n := genNode(0, fmt.Sprintf(name, i)).Draw(t, "tree")
			require.NoError(t, n.build(work, outside, now))
			held := rapid.IntRange(0, 3).Draw(t, "held") == 0
			if held {
				c.Hold(n.name)
			}
			if n.kind == "dir" && !held && n.newest() > 2*time.Hour && strings.Contains(n.name, "2026") {
				want = append(want, n.name)
			} else {
				kept = append(kept, n.name)
			}
		}
		before, err := list(work)
		require.NoError(t, err)
		cleaned, err := c.Clean(context.Background())
		sort.Strings(cleaned)
		sort.Strings(want)
		require.NoError(t, err)
		require.Equal(t, strings.Join(want, "\n"), strings.Join(cleaned, "\n"), "directories cleaned")
		after, err := list(work)
		require.NoError(t, err)
		left := slices.DeleteFunc(before, func(path string) bool {
			rest, _, _ := strings.Cut(strings.TrimPrefix(path, work+"/"), "/")
			return !slices.ContainsFunc(kept, func(k string) bool {
				return rest == k || strings.HasPrefix(rest, k) && !strings.Contains(path[len(work)+1:], "/")
			})
		})
		require.Equal(t, strings.Join(left, "\n"), strings.Join(after, "\n"), "files left")
		require.True(t, exists(filepath.Join(outside, "precious")),
			"the cleaner followed a link out of the work directory")
		require.NoError(t, os.RemoveAll(work))
	})
}

// old creates a directory that was last modified an hour ago.
func old(t *testing.T, work, name string) string {
	t.Helper()
	dir := filepath.Join(work, name)
	err := (&node{
		name: name, kind: "dir", age: time.Hour, children: []*node{{name: "stdout", kind: "file", age: time.Hour}},
	}).build(work, "", time.Now())
	require.NoError(t, err)
	return dir
}

func TestHoldAndReleaseCount(t *testing.T) {
	work := t.TempDir()
	dir := old(t, work, app1)
	c := NewCleaner(work, time.Minute)
	c.Hold(app1)
	c.Hold(app1)
	c.Release(app1)
	cleaned, err := c.Clean(context.Background())
	require.NoError(t, err)
	assert.Empty(t, cleaned, "held")
	assert.DirExists(t, dir, "held")
	c.Release(app1)
	c.Release(app1) // an extra Release is ignored
	c.Hold(app1)
	cleaned, _ = c.Clean(context.Background())
	assert.Empty(t, cleaned, "an extra Release canceled a later Hold")
	c.Release(app1)
	cleaned, err = c.Clean(context.Background())
	require.NoError(t, err)
	assert.Equal(t, []string{app1}, cleaned)
	assert.NoDirExists(t, dir)
}

// An application that returns between the scan and the deletion keeps its directory.
func TestCleanerDoesNotRenameHeldDirectory(t *testing.T) {
	work := t.TempDir()
	dir := old(t, work, app1)
	c := NewCleaner(work, time.Minute)
	root, err := os.OpenRoot(work)
	require.NoError(t, err)
	defer root.Close()
	c.Hold(app1)
	name, err := c.renameForRemoval(root, app1)
	require.NoError(t, err)
	assert.Empty(t, name, "renameForRemoval")
	assert.DirExists(t, dir, "renameForRemoval")
}

func TestCleanerResumesInterruptedRemoval(t *testing.T) {
	work := t.TempDir()
	left := old(t, work, removingPrefix+"0123")
	state := old(t, work, stateDir)
	require.NoError(t, os.Chtimes(filepath.Join(left, "stdout"), time.Time{}, time.Now()))
	c := NewCleaner(work, time.Minute)
	cleaned, err := c.Clean(context.Background())
	require.NoError(t, err)
	assert.Empty(t, cleaned)
	assert.NoDirExists(t, left)
	assert.DirExists(t, state)
}

func TestCleanerIsCanceled(t *testing.T) {
	work := t.TempDir()
	dir := old(t, work, app1)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	c := NewCleaner(work, time.Minute)
	cleaned, err := c.Clean(ctx)
	assert.ErrorIs(t, err, context.Canceled)
	assert.Empty(t, cleaned)
	assert.DirExists(t, dir)
	missing := NewCleaner(filepath.Join(work, "none"), 0)
	_, err = missing.Clean(context.Background())
	assert.ErrorIs(t, err, os.ErrNotExist, "no work directory")
}

func TestCleanerRemovesNamesThatAreNotUTF8(t *testing.T) {
	work := t.TempDir()
	tree := &node{
		name: app1, kind: "dir", age: time.Hour, children: []*node{{name: "\xff", kind: "dir", age: time.Hour}},
	}
	require.NoError(t, tree.build(work, "", time.Now()))
	cleaned, err := NewCleaner(work, time.Minute).Clean(t.Context())
	require.NoError(t, err)
	assert.Len(t, cleaned, 1)
}

func TestCleanerKeepsDirectoryWithMountPoint(t *testing.T) {
	work := t.TempDir()
	old(t, work, app2)
	mounted := filepath.Join(old(t, work, app1), "mnt")
	require.NoError(t, os.Mkdir(mounted, 0o755))
	mountTmpfs(t, mounted, "size=64k")
	past := time.Now().Add(-time.Hour)
	require.NoError(t, os.Chtimes(mounted, past, past))
	require.NoError(t, os.Chtimes(filepath.Dir(mounted), past, past))
	cleaned, err := NewCleaner(work, time.Minute).Clean(t.Context())
	assert.ErrorIs(t, err, errMountPoint)
	assert.Equal(t, []string{app2}, cleaned)
	assert.True(t, exists(mounted), "%s was removed", mounted)
}

func TestCleanerDeletesOnlyDirectoriesOfWorkers(t *testing.T) {
	work := t.TempDir()
	for path, text := range map[string]string{
		app1 + "/0/stdout":                "",
		"etl/0/stderr":                    `Spark Executor Command: "java" "--app-id" "etl" "--worker-url"`,
		"rolled/3/stderr--2026-01-01":     "",
		"d1/stderr":                       `Launch Command: "java" "/work/d1/job.jar" "Main"`,
		"python/stderr":                   `Launch Command: "java" "/work/python" "Main"`,
		"mydata/f":                        "x",
		"app-data/0/stdout":               "x",
		"results/1/stderr":                "results",
		"saved/0/stderr":                  `Spark Executor Command: "java" "--app-id" "etl"`,
		app1 + ".bak/0/stdout":            "",
		"lost+found/1/x":                  "",
		"driver-jars/stderr/not-a-log.md": "",
	} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(work, path)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(work, path), []byte(text), 0o644))
	}
	cleaned, err := NewCleaner(work, -time.Hour).Clean(t.Context())
	require.NoError(t, err)
	assert.Equal(t, []string{app1, "d1", "etl", "python", "rolled"}, cleaned)
}

func TestCleanerKeepsDirectoryThatAnotherWorkerUses(t *testing.T) {
	other := newRunner(t)
	p := start(t, other, shell(other, app1+"/0", "exec sleep 600"))
	c := NewCleaner(other.workDir(), -time.Hour)
	cleaned, err := c.Clean(t.Context())
	require.NoError(t, err)
	assert.Empty(t, cleaned, "while it runs")
	p.kill(0)
	waitAllReaped(t, other)
	cleaned, err = c.Clean(t.Context())
	require.NoError(t, err)
	assert.Len(t, cleaned, 1, "after its exit")
}

// A Thrift or Connect server never ends, and leaves a directory with logs and jars for each executor.
func TestCleanerDeletesOldExecutorsOfRunningApplication(t *testing.T) {
	work := t.TempDir()
	const driver = "driver-20260101000000-0001"
	dirs := []string{app1 + "/0", app1 + "/1", app1 + "/2", driver + "/0"}
	longAgo := time.Now().Add(-2 * time.Hour)
	for _, dir := range dirs {
		log := filepath.Join(work, dir, "stderr")
		require.NoError(t, os.MkdirAll(filepath.Dir(log), 0o755))
		require.NoError(t, os.WriteFile(log, nil, 0o644))
		require.NoError(t, os.Chtimes(log, longAgo, longAgo))
		require.NoError(t, os.Chtimes(filepath.Dir(log), longAgo, longAgo))
	}
	require.NoError(t, os.WriteFile(filepath.Join(work, app1, "2", "stdout"), nil, 0o644))
	require.NoError(t, os.WriteFile(filepath.Join(work, driver, "stderr"), nil, 0o644))
	c := NewCleaner(work, time.Hour)
	c.Hold(app1 + "/1")
	c.Hold(driver)
	removed, err := c.Clean(t.Context())
	require.NoError(t, err)
	assert.Equal(t, dirs[:1], removed)
	for i, dir := range dirs {
		assert.Equal(t, i > 0, exists(filepath.Join(work, dir)), "whether %s exists", dir)
	}
}
