//go:build !linux

package load

// ReadUsage returns the total CPU time and the current memory of a process. It works only on Linux.
func ReadUsage(int) (Usage, error) { return Usage{}, errNoUsage }
