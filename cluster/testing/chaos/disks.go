package chaos

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// forever is the sync time of a disk that hangs.
const forever = 24 * time.Hour

// syncDelays slows down fsync and fdatasync in this process and all its descendants, by the directory of the file. A
// seccomp filter suspends each such call until this process lets it continue, so no sync of a master can be missed.
type syncDelays struct {
	mu      sync.Mutex
	delays  map[string]time.Duration // by directory
	changed chan struct{}            // closed and replaced when delays changes
	stops   map[string]int           // by directory: the number of syncs up to the first that never returns
}

// disks is in effect once intercept has succeeded. A process can have only one such filter.
var disks = &syncDelays{delays: map[string]time.Duration{}, changed: make(chan struct{}), stops: map[string]int{}}

// seccompRequest is struct seccomp_notif, and seccompResponse is struct seccomp_notif_resp; see seccomp_unotify(2).
type (
	seccompRequest struct {
		id     uint64
		thread uint32
		_      [20]byte
		args   [6]uint64
	}
	seccompResponse struct {
		id    uint64
		_     [12]byte
		flags uint32
	}
)

// intercept installs the filter and serves it until the process exits. It needs Linux 5.19.
func (s *syncDelays) intercept() error {
	const jumpIfEqual = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: jumpIfEqual, K: unix.SYS_FSYNC, Jt: 2},
		{Code: jumpIfEqual, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	// The filter applies to all threads. As with a real disk, only a fatal signal ends the wait.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV |
		unix.SECCOMP_FILTER_FLAG_TSYNC | unix.SECCOMP_FILTER_FLAG_TSYNC_ESRCH | unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags,
		uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return os.NewSyscallError("seccomp", errno)
	}
	go s.serve(listener)
	return nil
}

func (s *syncDelays) serve(listener uintptr) {
	for {
		var request seccompRequest
		if !seccompControl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&request)) {
			continue
		}
		go func() {
			// This fails only if the caller has been killed.
			if path, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", request.thread, request.args[0])); err == nil {
				if s.countToStop(path) {
					return
				}
				s.wait(path)
			}
			response := seccompResponse{id: request.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			seccompControl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&response))
		}()
	}
}

// seccompControl runs an ioctl on the listener. It returns false if the suspended call no longer exists.
func seccompControl(listener, operation uintptr, argument unsafe.Pointer) bool {
	for {
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, listener, operation, uintptr(argument))
		if errno == 0 || errors.Is(errno, unix.ENOENT) {
			return errno == 0
		}
		if !errors.Is(errno, unix.EINTR) {
			panic(os.NewSyscallError("ioctl on the seccomp listener", errno)) // every sync would hang
		}
	}
}

// set makes each sync in a directory take the given time. It also applies to those that are waiting.
func (s *syncDelays) set(dir string, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delays[dir] = delay
	close(s.changed)
	s.changed = make(chan struct{})
}

// wait returns when a sync of the file may continue.
func (s *syncDelays) wait(path string) {
	began := time.Now()
	for {
		delay, changed := s.lookUp(path)
		select {
		case <-time.After(time.Until(began.Add(delay))):
			return
		case <-changed:
		}
	}
}

func (s *syncDelays) lookUp(path string) (delay time.Duration, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for dir, delay := range s.delays {
		if isWithin(path, dir) {
			return delay, s.changed
		}
	}
	return 0, s.changed
}

func isWithin(path, dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }

// stopAt makes the nth sync in a directory from now on, and all later ones, wait until their process is killed.
func (s *syncDelays) stopAt(dir string, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stops[dir] = n
}

// stopped reports whether the sync that was given to stopAt has begun.
func (s *syncDelays) stopped(dir string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stops[dir] <= 0
}

// forgetStop undoes stopAt for the syncs that have not begun.
func (s *syncDelays) forgetStop(dir string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.stops, dir)
}

// countToStop counts a sync of the file, and reports whether it must never return.
func (s *syncDelays) countToStop(path string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for dir := range s.stops {
		if isWithin(path, dir) {
			s.stops[dir]--
			return s.stops[dir] <= 0
		}
	}
	return false
}
