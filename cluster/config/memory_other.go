//go:build !darwin

package config

import "os"

// systemMemoryMB returns the memory that this process may use, in MiB. It fails on a system without /proc.
func systemMemoryMB() (int, error) { return machine{root: os.DirFS("/")}.memoryMB() }
