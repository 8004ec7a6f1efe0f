// Package disk has the file system operations that differ between operating systems: it replaces files atomically and
// durably, and measures free space. It has no state and starts no goroutines.
package disk
