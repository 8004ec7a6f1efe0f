package masterui

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// After a start, the state is empty or outdated until a leader has said what is committed.
func TestStateThatIsNotLoadedIsNotShown(t *testing.T) {
	st := standbyStatus()
	st.CommitIndex = 0
	f := newFixture(st)
	get := func(path string) *httptest.ResponseRecorder {
		return f.do(httptest.NewRequest(http.MethodGet, path, nil))
	}
	const ofState = `/v1/workers /v1/apps /v1/drivers /v1/executors /v1/incompatible /v1/worker?id=x /v1/app?id=x
		/v1/driver?id=x /v1/why-waiting?id=x /v1/resolve?id=x /v1/sharing /v1/sharing/dry-run /v1/fit
		/apps/ /drivers/ /workers/ /sharing/ /search/?q=x /app/?appId=x /driver/?id=x /worker/?id=x`
	for path := range strings.FieldsSeq(ofState) {
		w := get(path)
		assert.Equal(t, http.StatusServiceUnavailable, w.Code, path)
		assert.Contains(t, w.Body.String(), "has not loaded", path)
	}
	for path := range strings.FieldsSeq("/ /json/ /masters/ /events/ /v1/status /v1/peers /v1/events") {
		assert.Equal(t, http.StatusOK, get(path).Code, path)
	}
	overview := get("/").Body.String()
	assert.Contains(t, overview, "has not loaded")
	assert.NotContains(t, overview, "No application is running")
	assert.NotContains(t, overview, "Booked resources")
}
