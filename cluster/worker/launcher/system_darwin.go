package launcher

// libraryPath is the variable that lists the directories of native libraries (Utils.libraryPathEnvName).
const libraryPath = "DYLD_LIBRARY_PATH"

// maxStringBytes returns the limit for one argument or variable. macOS limits only their sum.
func maxStringBytes() int { return argumentSpace() }

// argumentSpace returns the limit for arguments and environment: ARG_MAX in sys/syslimits.h.
func argumentSpace() int { return 1 << 20 }
