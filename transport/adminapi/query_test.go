package adminapi

import (
	"maps"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var queryNow = time.Date(2026, 1, 10, 12, 0, 0, 0, time.UTC)

func queryApps() []App {
	ago := func(d time.Duration) int64 { return queryNow.Add(-d).UnixMilli() }
	return []App{
		{ID: "a", Name: "My ETL", User: "ann", State: "RUNNING", Active: true, Cores: 10, StartMillis: ago(time.Hour)},
		{ID: "b", Name: "shell", User: "bob", State: "WAITING", Active: true, Cores: 9, StartMillis: ago(time.Minute)},
		{ID: "c", Name: "old etl", User: "ann", State: "FAILED", Cores: 10, StartMillis: ago(72 * time.Hour),
			EndMillis: ago(40 * time.Hour)},
		{ID: "d", Name: "report", User: "anna", State: "FINISHED", Cores: 2, StartMillis: ago(30 * time.Hour)},
	}
}

func TestSelect(t *testing.T) {
	for _, c := range []struct {
		query, want string
		total       int
	}{
		{"", "abcd", 4},
		{"q=&state=&sort=&page=&limit=&since=", "abcd", 4},
		{"state=running", "a", 1},
		{"state=Waiting,FAILED", "bc", 2},
		{"state=waiting&state=completed", "bcd", 3},
		{"state=active&user=ann", "a", 1},
		{"user=ann", "ac", 2},
		{"q=+Etl+", "ac", 2},
		{"q=bob", "b", 1},
		{"since=1h", "ab", 2},
		{"since=31h", "abd", 3},
		{"since=2d&state=failed", "c", 1},
		{"until=2d", "c", 1},
		{"until=1h", "cd", 2},
		{"since=2026-01-09T00:00:00Z&until=2026-01-10T13:30:00%2B02:00", "ad", 2},
		{"sort=cores", "dbac", 4},
		{"sort=-cores", "acbd", 4},
		{"sort=active", "cdab", 4},
		{"sort=-user&state=completed", "dc", 2},
		{"limit=3", "abc", 4},
		{"limit=3&page=2&sort=-id", "a", 4},
		{"limit=2&page=3", "", 4},
		{"page=2", "", 4},
		{"limit=9223372036854775807&page=9223372036854775807", "", 4},
		{"view=map", "abcd", 4},
	} {
		rows := queryApps()
		params, _ := url.ParseQuery(c.query)
		page, err := AppTable.Select(rows, params, queryNow, "view")
		got := ""
		for _, a := range page.Rows {
			got += a.ID
		}
		require.NoError(t, err, c.query)
		assert.Equal(t, c.want, got, c.query)
		assert.Equal(t, c.total, page.Total, c.query)
		assert.True(t, slices.IsSortedFunc(rows, func(x, y App) int { return strings.Compare(x.ID, y.ID) }),
			"%s: the input was reordered", c.query)
	}
}

func TestSelectListsValidValuesInErrors(t *testing.T) {
	for query, want := range map[string]string{
		"stat=":                       "state, user, q, since",
		"state=running,alive":         "ACTIVE, COMPLETED, WAITING",
		"sort=-age":                   "start_millis",
		"sort=resources_per_executor": "cores, cores_per_executor",
		"since=soon":                  "90m",
		"until=-1h":                   "90m",
		"limit=0":                     "positive",
		"page=x":                      "positive",
	} {
		params, _ := url.ParseQuery(query)
		_, err := AppTable.Select(nil, params, queryNow)
		assert.Equal(t, CodeBadRequest, ErrorCode(err), query)
		assert.ErrorContains(t, err, want, query)
	}
}

func checkFields[T any](t *testing.T, table Table[T]) {
	t.Helper()
	columns := slices.Collect(maps.Keys(table.columns()))
	for _, name := range slices.Concat(table.Search, table.Filters, []string{table.Time}) {
		assert.Contains(t, columns, name, "fields of %T", table)
	}
	for _, name := range columns {
		_, err := table.Select(make([]T, 2), url.Values{"sort": {name}}, queryNow)
		assert.NoError(t, err, "%T", table)
	}
}

func TestTablesNameExistingFields(t *testing.T) {
	checkFields(t, WorkerTable)
	checkFields(t, AppTable)
	checkFields(t, DriverTable)
	checkFields(t, ExecutorTable)
}

func FuzzSelect(f *testing.F) {
	f.Add("state=active&sort=-cores&limit=1&page=2&since=7d&q=a")
	f.Fuzz(func(t *testing.T, query string) {
		params, _ := url.ParseQuery(query)
		page, err := AppTable.Select(queryApps(), params, queryNow)
		if err != nil {
			assert.Equal(t, CodeBadRequest, ErrorCode(err), "error: %v", err)
		}
		assert.LessOrEqual(t, len(page.Rows), page.Total)
	})
}

// Java writes an IPv6 address without "::", which people use.
func TestSearchIgnoresNotationOfIPv6Host(t *testing.T) {
	workers := []Worker{{Host: "[fd65:0:0:0:0:0:0:11]"}, {Host: "[fd65:0:0:0:0:0:0:12]"}}
	page, err := WorkerTable.Select(workers, url.Values{"q": {"fd65::11"}}, queryNow)
	require.NoError(t, err)
	assert.Equal(t, []*Worker{&workers[0]}, page.Rows)
}
