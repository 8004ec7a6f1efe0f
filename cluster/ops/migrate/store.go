package migrate

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"raftmaster/cluster/disk"
	"raftmaster/transport/spark/sparkmsg"
)

// Store locates the recovery store of Spark's master, which is either in ZooKeeper or in a local directory.
type Store struct {
	ZooKeeperURL string // spark.deploy.zookeeper.url; if set, Dir is ignored
	ZooKeeperDir string // spark.deploy.zookeeper.dir; "" means /spark
	Dir          string // spark.deploy.recoveryDirectory
}

func (s Store) zooKeeperDir() string {
	if s.ZooKeeperDir == "" {
		return "/spark"
	}
	return s.ZooKeeperDir
}

// sparkStore is an open Store. All methods may be repeated after a failure.
type sparkStore interface {
	fmt.Stringer
	// keys returns the names of the entries, as of sparkmsg.StoreEntry.Key. For RocksDB they are its files.
	keys() ([]string, error)
	// fence keeps Spark's standbys from taking over, if the store has an election.
	fence() error
	// clear removes the entries, so that a Spark master that comes back does not call the workers.
	clear() error
	// remove deletes one entry, if it exists.
	remove(key string) error
	// fill writes entries by key, and then removes the fence.
	fill(entries map[string][]byte) error
	close()
}

// open checks that the store can be reached and changed, without changing it. The caller must close the result.
func (s Store) open(ctx context.Context) (sparkStore, error) {
	if s.ZooKeeperURL != "" {
		return dialZooKeeper(ctx, s.ZooKeeperURL, s.zooKeeperDir())
	}
	path, err := filepath.Abs(s.Dir)
	if err != nil {
		return nil, err
	}
	err = checkAccess(path)
	if errors.Is(err, fs.ErrNotExist) { // fill creates it
		err = checkAccess(filepath.Dir(path))
	}
	if err != nil {
		return nil, fmt.Errorf("access recovery directory %s: %w", path, err)
	}
	return directory(path), nil
}

// directory is the store of the recovery modes FILESYSTEM and ROCKSDB. It is never renamed as a whole, because it may
// be a mount point or contain a raftmaster's data directory.
type directory string

// rocksDBFile matches the files of RocksDB.
var rocksDBFile = regexp.MustCompile(`^(MANIFEST-|OPTIONS-|LOG\.old)|^(CURRENT|IDENTITY|LOCK|LOG|\d+\.(log|sst))$`)

func (d directory) String() string { return "recovery directory " + string(d) }

func (d directory) keys() (keys []string, err error) {
	files, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, f := range files {
		if sparkmsg.IsStoreKey(f.Name()) || rocksDBFile.MatchString(f.Name()) {
			keys = append(keys, f.Name())
		}
	}
	return keys, err
}

// clear moves the files into a new subdirectory, which Spark ignores.
func (d directory) clear() error {
	keys, err := d.keys()
	if len(keys) == 0 || err != nil {
		return err
	}
	retired := filepath.Join(string(d), "retired-"+time.Now().UTC().Format("20060102T150405Z"))
	if err := os.MkdirAll(retired, 0o700); err != nil {
		return err
	}
	for _, key := range keys {
		if err := os.Rename(filepath.Join(string(d), key), filepath.Join(retired, key)); err != nil {
			return err
		}
	}
	return nil
}

func (d directory) remove(key string) error {
	return ignore(os.Remove(filepath.Join(string(d), key)), fs.ErrNotExist)
}

// fill gives the files to the directory's owner if it runs as root. Spark 4.3 skips a file that it cannot read, and
// then kills the processes of that worker, application or driver.
func (d directory) fill(entries map[string][]byte) error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	for key, value := range entries {
		path := filepath.Join(string(d), key)
		if err := disk.WriteFile(path, value, 0o600); err != nil {
			return err
		}
		if err := giveToDirectoryOwner(path); err != nil {
			return err
		}
	}
	return nil
}

func (directory) fence() error { return nil }
func (directory) close()       {}
