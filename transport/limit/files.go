package limit

import "github.com/hashicorp/go-hclog"

// OpenFiles returns how many files the process may open (RLIMIT_NOFILE), but at most want. Callers derive their
// connection caps from the result. A lower limit is common, and reaching a cap has its own warning.
func OpenFiles(log hclog.Logger, want int) int {
	limit, err := openFileLimit()
	if err != nil {
		log.Warn("failed to read the open file limit", "error", err)
		return want
	}
	if limit >= uint64(want) {
		return want
	}
	log.Info("the open file limit caps the number of connections", "limit", limit, "useful_maximum", want,
		"hint", "for more, raise LimitNOFILE in the systemd unit, or ulimit -n")
	return int(limit)
}
