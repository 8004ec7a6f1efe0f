// Package sockerr names socket errors portably, for use with errors.Is. On Windows, syscall.ECONNREFUSED and its
// relatives compile but are never returned, because Winsock has its own error numbers.
package sockerr
