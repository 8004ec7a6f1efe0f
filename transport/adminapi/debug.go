package adminapi

// MaxDebugBytes limits the size of one debug part.
const MaxDebugBytes = 8 << 20

// HeaderTruncated is set on a response of /v1/debug/NAME that was cut at MaxDebugBytes.
const HeaderTruncated = "Raftmaster-Truncated"

// DefaultCPUProfileMillis and MaxCPUProfileMillis are the default and the limit of the parameter for_millis of
// /v1/debug/cpu. The limit is below the timeouts of a master's HTTP server.
const (
	DefaultCPUProfileMillis = 5_000
	MaxCPUProfileMillis     = 10_000
)

// DebugPartsResponse is the body of /v1/debug.
type DebugPartsResponse struct {
	Node  string          `json:"node"`
	Parts []DebugPartInfo `json:"parts"`
}

// DebugPartInfo describes a part that is available as /v1/debug/NAME.
type DebugPartInfo struct {
	Name        string `json:"name"`
	ContentType string `json:"content_type"`
}

// LogLevelRequest is the body of POST /v1/log-level.
type LogLevelRequest struct {
	// Level is trace, debug, info, warn or error.
	Level string `json:"level"`
	// ForMillis is the time after which the previous level is restored, at most MaxLogLevelMillis. Zero means never.
	ForMillis int64 `json:"for_millis"`
	DryRun    bool  `json:"dry_run"`
}

// MaxLogLevelMillis is the longest duration of a temporary log level: one day.
const MaxLogLevelMillis = 24 * 60 * 60 * 1000

// LogLevel is the response of GET and POST /v1/log-level.
type LogLevel struct {
	// Node is the address of the responding master.
	Node  string `json:"node"`
	Level string `json:"level"`
	// Configured is the level that the master was started with.
	Configured string `json:"configured"`
	// RevertsTo is the level that is restored at UntilMillis. Both are zero unless the current level is temporary.
	RevertsTo   string `json:"reverts_to"`
	UntilMillis int64  `json:"until_millis"`
	// Before is the level before the change. It is empty for GET.
	Before string `json:"before"`
	DryRun bool   `json:"dry_run"`
}
