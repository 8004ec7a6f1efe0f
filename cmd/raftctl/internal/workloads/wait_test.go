package workloads

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

// During an election, a standby that forwards lists the driver. Taking it for Spark's master would end the wait.
func TestStandbyIsNotTakenForSparksMaster(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"completeddrivers":[{"id":"driver-1"}],"status":"STANDBY"}`)
	}))
	defer server.Close()
	client := &adminapi.Client{Endpoints: []string{server.URL}, HTTP: server.Client()}
	require.NoError(t, sparkSuccessorError(t.Context(), client, "driver-1"))
}
