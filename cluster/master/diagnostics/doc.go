// Package diagnostics lets an operator look into a running master: its recent log (LogRing), its log level (LogLevels),
// its settings (Environment) and the parts of a debug bundle (DebugParts, CPUProfile). Secrets are redacted in all of
// them.
//
// All types are safe for concurrent use; LogRing and LogLevels each have one mutex. The package starts a goroutine only
// to list the data directory, and abandons it if the disk hangs.
package diagnostics
