package limit

// openFileLimit returns the number of handles that a process can have. Windows has no lower, configurable limit.
func openFileLimit() (uint64, error) { return 1 << 24, nil }
