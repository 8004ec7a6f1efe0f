package security

import (
	"crypto/sha256"
	"fmt"
	"sync/atomic"

	"raftmaster/cluster/config"
)

// maxFileBytes limits each file. A bundle of the public CAs has about 200 KiB.
const maxFileBytes = 4 << 20

type file struct {
	path string
	// secret files must not be accessible to other users.
	secret bool
}

// reloadable is a value that is parsed from files and replaced when they change. Only one goroutine may call load and
// poll; the other methods are safe for concurrent use.
type reloadable[T any] struct {
	// description names the value in logs and alarms.
	description string
	files       []file
	// parse validates the contents, given in the order of files. Its error names the faulty file.
	parse func(contents [][]byte) (*T, error)

	value atomic.Pointer[T]
	// failure holds the reason why the current files are not in use, or nil.
	failure atomic.Pointer[error]
	// seen is the digest of the files at the last poll, and tried the digest at the last attempt to parse them.
	seen, tried [sha256.Size]byte
}

// source is a reloadable of any type.
type source interface {
	name() string
	load() error
	poll() (changed bool)
	err() error
}

func (r *reloadable[T]) get() *T      { return r.value.Load() }
func (r *reloadable[T]) name() string { return r.description }

// err returns the reason why the last reload failed, or nil.
func (r *reloadable[T]) err() error {
	if err := r.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// read returns the contents of all files, and a digest of those contents or of the error.
func (r *reloadable[T]) read() (contents [][]byte, digest [sha256.Size]byte, err error) {
	for _, f := range r.files {
		data, err := config.ReadFileSoon(f.path, maxFileBytes, f.secret)
		if err == nil && len(data) > maxFileBytes {
			err = fmt.Errorf("larger than %d bytes", maxFileBytes)
		}
		if err != nil {
			err = fmt.Errorf("%s: %w", f.path, err)
			return nil, sha256.Sum256([]byte(err.Error())), err
		}
		contents = append(contents, data)
		digest = sha256.Sum256(append(digest[:], data...))
	}
	return contents, digest, nil
}

// load reads the files and uses them if they are valid.
func (r *reloadable[T]) load() error { return r.apply(r.read()) }

func (r *reloadable[T]) apply(contents [][]byte, digest [sha256.Size]byte, err error) error {
	r.seen, r.tried = digest, digest
	var v *T
	if err == nil {
		v, err = r.parse(contents)
	}
	if err != nil {
		r.failure.Store(&err)
		return fmt.Errorf("load %s: %w", r.description, err)
	}
	r.value.Store(v)
	r.failure.Store(nil)
	return nil
}

// poll reloads the files if they have changed, and reports whether there is a new value or a new failure. A change is
// applied only after two polls have seen the same contents, because a certificate and its key are not replaced
// atomically. Rejected files are retried at every poll, because a certificate that is not valid yet becomes valid.
func (r *reloadable[T]) poll() (changed bool) {
	contents, digest, err := r.read()
	stable := digest == r.seen
	r.seen = digest
	retry := digest == r.tried
	inUse := retry && r.err() == nil
	if !stable || inUse {
		return false
	}
	return r.apply(contents, digest, err) == nil || !retry
}
