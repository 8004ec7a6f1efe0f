package uibase

import (
	"cmp"
	"net/http"
	"strconv"

	"raftmaster/transport/adminapi"
)

// LogRange returns the parameter "offset", or -1 without one, and the length in the parameter lengthName, with its
// default and its limit. As in Spark, a negative offset means the beginning.
func LogRange(r *http.Request, lengthName string) (offset, length int64, err error) {
	q := r.URL.Query()
	offset, offsetErr := strconv.ParseInt(cmp.Or(q.Get("offset"), "0"), 10, 64)
	length, err = strconv.ParseInt(cmp.Or(q.Get(lengthName), strconv.Itoa(adminapi.DefaultLogBytes)), 10, 64)
	if offsetErr != nil || err != nil || length < 0 {
		return 0, 0, adminapi.Errorf(adminapi.CodeBadRequest, "offset and %s must be numbers of bytes", lengthName)
	}
	if offset = max(0, offset); q.Get("offset") == "" {
		offset = -1
	}
	return offset, min(length, adminapi.MaxLogBytes), nil
}
