package load

// reserveFiles has nothing to do, because Windows has no limit on the open files of a process that could be raised.
func reserveFiles(int) error { return nil }
