package node

// restoreOwnership has nothing to do on Windows: a new file inherits the access rights of its directory, whoever
// creates it.
func restoreOwnership(_, _ string) error { return nil }
