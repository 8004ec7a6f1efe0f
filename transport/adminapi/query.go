package adminapi

import (
	"cmp"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftmaster/transport/hosts"
)

// Table describes how a list of structs is filtered, sorted and paged. Fields are named as in JSON. Every table accepts
// these query parameters, of which an empty one is ignored:
//
//	q             a substring of one of the Search fields, ignoring case, or an IPv6 host in any notation
//	since, until  bounds of the Time field; see ParseRange
//	sort          a text, number or boolean field; the prefix "-" sorts in descending order
//	limit, page   the number of rows per page, and the page, counted from 1
type Table[T any] struct {
	Search []string
	Time   string
	// End, if set, is the time at which a row ended, or 0. "since" then also selects the rows that ended since.
	End string
	// Filters are text fields that are also parameters. A row must have one of the comma-separated values.
	Filters []string
	// Matches replaces the comparison of a filter, by its name.
	Matches map[string]func(row *T, value string) bool
	// States are the values of the filter "state", which ignores case. Groups are further values.
	States []string
	Groups map[string]func(*T) bool
	// Where, if not nil, is a condition that every selected row meets.
	Where func(*T) bool
	// Order, if not nil, applies without the parameter "sort".
	Order func(x, y *T) int
}

// The tables of /v1 and the console.
var (
	WorkerTable = Table[Worker]{
		Search: []string{"id", "host", "host_name"}, Time: "registered_millis", Filters: []string{"state", "host"},
		Matches: map[string]func(*Worker, string) bool{"host": (*Worker).OnHost},
		States:  []string{"ALIVE", "DEAD", "DECOMMISSIONED"},
		Groups:  map[string]func(*Worker) bool{"DRAINING": func(w *Worker) bool { return w.Draining }},
	}
	AppTable = Table[App]{
		Search: []string{"id", "name", "user", "sharing_user", "driver_address"},
		Time:   "start_millis", End: "end_millis",
		Filters: []string{"state", "user"},
		Matches: map[string]func(*App, string) bool{
			"user": func(a *App, name string) bool { return a.SharingUser == name || a.User == name },
		},
		States: []string{"WAITING", "RUNNING", "FINISHED", "FAILED", "KILLED", "UNKNOWN"},
		Groups: map[string]func(*App) bool{
			"ACTIVE": func(a *App) bool { return a.Active }, "COMPLETED": func(a *App) bool { return !a.Active },
		},
	}
	DriverTable = Table[Driver]{
		Search: []string{"id", "name", "user", "main_class", "worker_id", "worker"},
		Time:   "submitted_millis", End: "ended_millis",
		Filters: []string{"state", "user"},
		States:  []string{"SUBMITTED", "RUNNING", "FINISHED", "RELAUNCHING", "UNKNOWN", "KILLED", "FAILED", "ERROR"},
		Groups: map[string]func(*Driver) bool{
			"ACTIVE": func(d *Driver) bool { return d.Active }, "COMPLETED": func(d *Driver) bool { return !d.Active },
			"WAITING": func(d *Driver) bool { return d.Waiting },
		},
	}
	ExecutorTable = Table[Executor]{
		Search: []string{"app_id", "worker_id", "worker", "host_name"}, Time: "start_millis",
		Filters: []string{"state"},
		States:  []string{"LAUNCHING", "RUNNING", "DECOMMISSIONED", ExecutorParked},
	}
)

// Page is the result of a query.
type Page[T any] struct {
	// Rows point into the queried list. They are empty if Number is beyond the last page.
	Rows []*T
	// Total counts the matching rows of all pages. Offset counts those on earlier pages. Limit is 0 if there is none.
	Total, Offset, Number, Limit int
}

// Select applies the query parameters to rows, which it does not change. Rows that compare equal keep their order.
// The caller handles the parameters named in other. An unknown parameter or an invalid value is a CodeBadRequest.
func (t Table[T]) Select(rows []T, params url.Values, now time.Time, other ...string) (Page[T], error) {
	q := query[T]{Table: t, rows: rows, list: reflect.ValueOf(rows), page: Page[T]{Number: 1}}
	for i := range rows {
		if t.Where == nil || t.Where(&rows[i]) {
			q.selected = append(q.selected, i)
		}
	}
	if err := CheckParams(params, append(t.Params(), other...)...); err != nil {
		return q.page, err
	}
	since, until, err := ParseRange(params.Get("since"), params.Get("until"), now)
	if err != nil {
		return q.page, err
	}
	q.since = since
	q.until = until
	for _, name := range slices.Sorted(maps.Keys(params)) {
		if value := strings.Join(params[name], ","); value != "" && !slices.Contains(other, name) {
			if err := q.apply(name, value); err != nil {
				return q.page, err
			}
		}
	}
	if t.Order != nil && params.Get("sort") == "" {
		slices.SortFunc(q.selected, func(i, j int) int { return cmp.Or(t.Order(&rows[i], &rows[j]), i-j) })
	}
	q.page.Total = len(q.selected)
	size := q.page.Total
	if q.page.Limit > 0 {
		size = min(size, q.page.Limit)
	}
	q.page.Offset = min(q.page.Number-1, q.page.Total) * size
	for i := q.page.Offset; i < min(q.page.Offset+size, q.page.Total); i++ {
		q.page.Rows = append(q.page.Rows, &rows[q.selected[i]])
	}
	return q.page, nil
}

// Params returns the names of the query parameters that Select applies.
func (t Table[T]) Params() []string {
	return slices.Concat(t.Filters, []string{"q", "since", "until", "sort", "limit", "page"})
}

// CheckParams returns an error with CodeBadRequest if a parameter is not among the known ones.
func CheckParams(params url.Values, known ...string) error {
	for name := range params {
		if !slices.Contains(known, name) {
			return unknownValue("parameter", name, known)
		}
	}
	return nil
}

// query is the state of one call of Select.
type query[T any] struct {
	Table[T]
	rows     []T
	list     reflect.Value // of rows
	selected []int         // indexes into rows
	page     Page[T]

	since, until time.Time
}

func (q *query[T]) apply(name, value string) (err error) {
	switch name {
	case "limit":
		q.page.Limit, err = parsePositive(name, value)
	case "page":
		q.page.Number, err = parsePositive(name, value)
	case "sort":
		err = q.sort(value)
	case "since":
		q.keepSince()
	case "until":
		start := q.field(q.Time)
		q.keep(func(i int) bool { return start(i).Int() < q.until.UnixMilli() })
	case "q":
		q.search(strings.ToLower(strings.TrimSpace(value)))
	default:
		err = q.filter(name, value)
	}
	return err
}

func (q *query[T]) keepSince() {
	start := q.field(q.Time)
	end := start
	if q.End != "" {
		end = q.field(q.End)
	}
	q.keep(func(i int) bool { return max(start(i).Int(), end(i).Int()) >= q.since.UnixMilli() })
}

func (q *query[T]) keep(match func(row int) bool) {
	q.selected = slices.DeleteFunc(q.selected, func(i int) bool { return !match(i) })
}

// field returns a function that reads a field of a row.
func (q *query[T]) field(name string) func(row int) reflect.Value {
	index := q.columns()[name]
	return func(i int) reflect.Value { return q.list.Index(i).FieldByIndex(index) }
}

func (q *query[T]) search(text string) {
	var fields []func(int) reflect.Value
	for _, name := range q.Search {
		fields = append(fields, q.field(name))
	}
	mayBeIPv6 := strings.Contains(text, ":")
	q.keep(func(i int) bool {
		return slices.ContainsFunc(fields, func(field func(int) reflect.Value) bool {
			value := field(i).String()
			if mayBeIPv6 && hosts.Matches(text, value) {
				return true
			}
			return strings.Contains(strings.ToLower(value), text)
		})
	})
}

func (q *query[T]) filter(name, value string) error {
	field := q.field(name)
	values := strings.Split(value, ",")
	if name == "state" {
		values = strings.Split(strings.ToUpper(value), ",")
		for _, v := range values {
			if !slices.Contains(q.AllStates(), v) {
				return unknownValue("state", v, q.AllStates())
			}
		}
	}
	q.keep(func(i int) bool {
		return slices.ContainsFunc(values, func(v string) bool {
			if matches := q.Matches[name]; matches != nil {
				return matches(&q.rows[i], v)
			}
			inGroup := name == "state" && q.Groups[v] != nil && q.Groups[v](&q.rows[i])
			return inGroup || field(i).String() == v
		})
	})
	return nil
}

func (q *query[T]) sort(value string) error {
	name, descending := strings.CutPrefix(value, "-")
	if _, ok := q.columns()[name]; !ok {
		return unknownValue("sort column", name, slices.Sorted(maps.Keys(q.columns())))
	}
	field := q.field(name)
	slices.SortFunc(q.selected, func(i, j int) int {
		if descending {
			return cmp.Or(compareValues(field(j), field(i)), i-j)
		}
		return cmp.Or(compareValues(field(i), field(j)), i-j)
	})
	return nil
}

func compareValues(a, b reflect.Value) int {
	switch {
	case a.CanInt():
		return cmp.Compare(a.Int(), b.Int())
	case a.CanUint():
		return cmp.Compare(a.Uint(), b.Uint())
	case a.Kind() == reflect.Bool:
		return strings.Compare(strconv.FormatBool(a.Bool()), strconv.FormatBool(b.Bool()))
	}
	return strings.Compare(a.String(), b.String())
}

// columns returns the index of each text, integer and boolean field of T by its JSON name.
func (Table[T]) columns() map[string][]int {
	columns := map[string][]int{}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		if kind := f.Type.Kind(); kind <= reflect.Uint64 || kind == reflect.String {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			columns[name] = f.Index
		}
	}
	return columns
}

// AllStates returns the valid values of the parameter "state".
func (t Table[T]) AllStates() []string {
	return append(slices.Sorted(maps.Keys(t.Groups)), t.States...)
}

func unknownValue(noun, value string, valid []string) error {
	return Errorf(CodeBadRequest, "unknown %s %q; use one of %s", noun, value, strings.Join(valid, ", "))
}

func parsePositive(name, value string) (int, error) {
	n, err := strconv.Atoi(value)
	if err != nil || n < 1 {
		return 0, Errorf(CodeBadRequest, "%s must be a positive integer, not %q", name, value)
	}
	return n, nil
}
