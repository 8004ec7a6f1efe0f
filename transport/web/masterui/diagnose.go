package masterui

import (
	"net/http"
	"strconv"

	"raftmaster/transport/adminapi"
)

// fit answers "Would it fit?" for the query parameters cores and memory_mb.
func (h *Handler) fit(r *http.Request) (adminapi.Fit, error) {
	cores, coresErr := strconv.ParseInt(r.FormValue("cores"), 10, 32)
	memory, memoryErr := strconv.ParseInt(r.FormValue("memory_mb"), 10, 32)
	if coresErr != nil || memoryErr != nil || cores < 1 || memory < 1 {
		return adminapi.Fit{}, badRequest("cores and memory_mb must be positive integers")
	}
	return h.opts.Details.Fit(int(cores), int(memory)), nil
}
