package workerui

import "time"

// Limits on connections, headers and write deadlines are in packages httpserver and uibase.
const (
	// maxRequests and maxRequestsPerIP limit concurrent requests other than downloads. Each holds a View or a part of a
	// log in memory. Further requests wait for up to queueTimeout.
	maxRequests       = 16
	maxRequestsPerIP  = 4
	queueTimeout      = time.Second
	maxDownloads      = 8
	maxDownloadsPerIP = 2
	// maxRanges limits the ranges of one request, because each backward seek decompresses a file from its start.
	maxRanges = 4
	// readTimeout limits a log page. Within it, measureTimeout limits the search for uncompressed lengths, and
	// tailTimeout the decompression of the newest rolled file for the tail of a log.
	readTimeout    = 10 * time.Second
	measureTimeout = 5 * time.Second
	tailTimeout    = 3 * time.Second
	// maxMeasurements limits the files that are decompressed concurrently to find their length.
	maxMeasurements = 2
	// A job can fill its directory with files. Beyond maxDirEntries, only the active log file is shown.
	maxDirEntries = 100_000
	// maxLogFiles limits a log to its newest rolled files.
	maxLogFiles = 2_000
	// listAttempts limits the attempts to list a log that is being rolled.
	listAttempts = 5
	// maxName is the file system's limit on the length of a name.
	maxName = 255
)
