package launcher

import (
	"math"
	"os"
	"syscall"
)

// libraryPath is the variable that lists the directories of native libraries (Utils.libraryPathEnvName).
const libraryPath = "LD_LIBRARY_PATH"

// maxStringBytes returns the limit for one argument or variable, including the final NUL: MAX_ARG_STRLEN.
func maxStringBytes() int { return os.Getpagesize() * 32 }

// argumentSpace returns Linux's limit for arguments and environment, including their pointers: a quarter of the stack
// size, between 128 KiB and 6 MiB (fs/exec.c, bprm_stack_limits).
func argumentSpace() int {
	const least, most = 128 << 10, 6 << 20
	var r syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_STACK, &r); err != nil || r.Cur > math.MaxInt64 {
		return most
	}
	return int(min(max(r.Cur/4, least), most))
}
