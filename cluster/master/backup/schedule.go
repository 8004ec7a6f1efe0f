package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/disk"
	"raftmaster/fsm"
	"raftmaster/transport/wait"
)

// Options configures a Schedule.
type Options struct {
	// Dir is the directory for the files. It is created with mode 0700.
	Dir string
	// Interval is the time between saves. At most Keep files are retained, and none older than MaxAge unless that is 0.
	// The newest file is always retained.
	Interval time.Duration
	Keep     int
	MaxAge   time.Duration
	// Take returns the state and its header, or false if there is no current state to save.
	Take func() (h Header, s fsm.Snapshot, ok bool)
	Log  hclog.Logger
}

const (
	fileExtension = ".snapshot"
	stampLayout   = "20060102T150405Z"
	// A save must leave a reserve free: a tenth of the file system, or reserveBytes if that is less.
	reserveBytes  = 1 << 30
	reserveDivide = 10
	// retryPause is the delay before the first save and after a failed one, unless Interval is shorter.
	retryPause = time.Minute
	// nodeDigits characters of the node id go into each file name, because masters may share a directory.
	nodeDigits = 8
)

// Schedule saves snapshots periodically and prunes old ones.
type Schedule struct {
	o Options
	// now and diskSpace are replaced by tests.
	now       func() time.Time
	diskSpace func(dir string) (disk.Space, error)

	saved      []string // files saved by this process that still exist, oldest first
	savedIndex uint64   // index of the newest of them; 0 if that file is gone

	mu       sync.Mutex
	lastSave time.Time // or the start, before the first save
	failure  error     // of the last attempt
	stats    Stats
}

// NewSchedule returns a Schedule. Call Run to start it.
func NewSchedule(o Options) *Schedule {
	return &Schedule{o: o, now: time.Now, diskSpace: disk.SpaceOf, lastSave: time.Now()}
}

// Run saves snapshots until ctx is done. It checks the directory at once, makes the first save when the master has had
// time to catch up, and then one per interval.
func (s *Schedule) Run(ctx context.Context) {
	s.report(s.checkDir())
	soon := min(s.o.Interval, retryPause)
	for delay := soon; wait.Sleep(ctx, delay); {
		delay = s.o.Interval
		if saved, err := s.Save(); err != nil || !saved {
			delay = soon
		}
	}
}

// Save saves a snapshot now, unless the state is unchanged since the last one, and prunes old files. It does neither,
// and returns false, if there is no current state to save.
func (s *Schedule) Save() (bool, error) {
	h, state, ok := s.o.Take()
	err := s.checkDir()
	if ok && err == nil {
		err = s.save(h, state)
	}
	s.report(err)
	if err != nil {
		return false, err
	}
	if !ok {
		s.o.Log.Info("no snapshot saved, because the state is not loaded yet or is outdated", "dir", s.o.Dir)
		return false, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastSave = s.now()
	s.stats.SavedMillis = s.lastSave.UnixMilli()
	return true, nil
}

// report records the outcome of an attempt for Alarm and Stats.
func (s *Schedule) report(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failure = err
	if err != nil {
		s.o.Log.Error("failed to save a snapshot", "dir", s.o.Dir, "error", err)
		s.stats.Failures++
	}
}

// checkDir creates the directory and verifies that it is writable, so that a problem shows before the first backup is
// due.
func (s *Schedule) checkDir() error {
	const writeTestPattern = ".raftmaster-write-test-*"
	if err := os.MkdirAll(s.o.Dir, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(s.o.Dir, writeTestPattern)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), s.removeMatching(writeTestPattern))
}

func (s *Schedule) save(h Header, state fsm.Snapshot) error {
	node := h.Node[:min(len(h.Node), nodeDigits)]
	index := state.View().Index()
	// Remove the leftovers of a killed process, and prune first to make room and to notice deleted files.
	leftovers := ".raftmaster-*-" + node + fileExtension + "*"
	if err := errors.Join(s.removeMatching(leftovers), s.prune(node)); err != nil {
		return err
	}
	if index == s.savedIndex && index > 0 {
		return nil
	}
	if err := s.checkSpace(h, state); err != nil {
		return err
	}
	name := fileName(s.now(), index, node)
	path := filepath.Join(s.o.Dir, name)
	if _, err := SaveFile(path, func(w io.Writer) error { _, err := Write(w, h, state); return err }); err != nil {
		return err
	}
	s.saved = append(s.saved, name)
	s.savedIndex = index
	s.o.Log.Info("saved a snapshot", "path", path, "index", index)
	return s.prune(node)
}

// fileName returns a name that sorts by time and then by index.
func fileName(at time.Time, index uint64, node string) string {
	return fmt.Sprintf("raftmaster-%s-%012d-%s%s", at.UTC().Format(stampLayout), index, node, fileExtension)
}

// checkSpace fails if the snapshot would leave less than the reserve free. The Raft log may be on the same file system
// and must never find it full.
func (s *Schedule) checkSpace(h Header, state fsm.Snapshot) error {
	size, err := Write(io.Discard, h, state)
	if err != nil {
		return err
	}
	space, err := s.diskSpace(s.o.Dir)
	if err != nil {
		return fmt.Errorf("check free space in %s: %w", s.o.Dir, err)
	}
	if space.Total == 0 {
		return nil // a file system without a size, such as ramfs
	}
	reserve := min(space.Total/reserveDivide, reserveBytes)
	if space.Available < size+reserve {
		return fmt.Errorf("%s has %d MiB free, so a snapshot of %d KiB would leave less than the reserve of %d MiB; "+
			"free some space or keep fewer snapshots", s.o.Dir, space.Available>>20, size>>10, reserve>>20)
	}
	return nil
}

// ownFiles lists this node's files, oldest first. Files saved by this process sort last regardless of their names.
// Otherwise a clock that was once ahead would make every new file look oldest and be pruned.
func (s *Schedule) ownFiles(node string) ([]string, error) {
	entries, err := os.ReadDir(s.o.Dir)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, e := range entries {
		if _, ok := takenAt(e.Name()); ok && strings.HasSuffix(e.Name(), "-"+node+fileExtension) &&
			e.Type().IsRegular() {
			out = append(out, e.Name())
		}
	}
	// ReadDir has sorted by name, and slices.Index is -1 for the files of earlier processes.
	slices.SortStableFunc(out, func(a, b string) int { return slices.Index(s.saved, a) - slices.Index(s.saved, b) })
	return out, nil
}

// takenAt parses the time in a file name.
func takenAt(name string) (time.Time, bool) {
	parts := strings.Split(name, "-")
	if len(parts) != 4 || parts[0] != "raftmaster" {
		return time.Time{}, false
	}
	t, err := time.Parse(stampLayout, parts[1])
	return t, err == nil
}

// prune removes this node's files beyond Keep and MaxAge, and updates the statistics.
func (s *Schedule) prune(node string) error {
	files, err := s.ownFiles(node)
	if err != nil {
		return err
	}
	var kept []string
	var bytes int64
	for i, name := range files {
		at, _ := takenAt(name)
		tooOld := s.o.MaxAge > 0 && s.now().Sub(at) > s.o.MaxAge
		path := filepath.Join(s.o.Dir, name)
		if newest := i == len(files)-1; !newest && (len(files)-i > s.o.Keep || tooOld) {
			err = errors.Join(err, ignoreMissing(os.Remove(path)))
		} else if st, err := os.Stat(path); err == nil {
			kept = append(kept, name)
			bytes += st.Size()
		}
	}
	// An operator may have deleted the newest file, or mounted another file system here.
	if n := len(s.saved); n > 0 && !slices.Contains(kept, s.saved[n-1]) {
		s.savedIndex = 0
	}
	s.saved = slices.DeleteFunc(s.saved, func(name string) bool { return !slices.Contains(kept, name) })
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stats.Files, s.stats.Bytes = len(kept), bytes
	return err
}

// removeMatching removes the files in the directory that match a glob pattern.
func (s *Schedule) removeMatching(pattern string) error {
	paths, err := filepath.Glob(filepath.Join(s.o.Dir, pattern))
	for _, path := range paths {
		err = errors.Join(err, ignoreMissing(os.Remove(path)))
	}
	return err
}

// Alarm describes the failure of the last attempt, or returns "".
func (s *Schedule) Alarm() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure != nil {
		return "failed to save a snapshot: " + s.failure.Error()
	}
	return ""
}

// Stats holds the figures exported as metrics.
type Stats struct {
	// Age is the time since the last successful save, or since the start if there was none.
	Age time.Duration
	// SavedMillis is the time of the last successful save, or 0.
	SavedMillis int64
	Failures    int
	// Files and Bytes count this node's files in the directory.
	Files int
	Bytes int64
}

// Stats returns the current figures.
func (s *Schedule) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	stats := s.stats
	stats.Age = s.now().Sub(s.lastSave)
	return stats
}
