package leader

import (
	"fmt"
	"strconv"
	"strings"

	"raftmaster/transport/spark/sparkmsg"
)

// reportDates tells how old a worker report is (ADR 0050). A request for a report carries a reference to the master,
// and a worker addresses its messages to the endpoint in the latest one that it has handled (Worker.changeMaster). Each
// request therefore names an endpoint of its own, Master.TERM.DATE, where the date counts the requests.
//
// A report with a date above last, as it was at some moment, was requested and written after that moment.
type reportDates struct {
	cfg  *Config
	term uint64
	// last is the date of the latest request. It outlives the term, because a Core can be elected twice in one.
	last    *uint64
	elected uint64 // last at the election
}

// HasEndpoint reports whether a master accepts messages for the named RPC endpoint.
func HasEndpoint(name string) bool {
	return name == endpointMaster || strings.HasPrefix(name, endpointMaster+".")
}

// now returns the date of the latest request.
func (d *reportDates) now() uint64 { return *d.last }

// nextRef returns the reference to this master for a new request.
func (d *reportDates) nextRef() sparkmsg.EndpointRef {
	*d.last++
	ref := d.cfg.selfRef()
	ref.Name = d.prefix() + strconv.FormatUint(*d.last, 10)
	return ref
}

func (d *reportDates) prefix() string { return fmt.Sprintf("%s.%d.", endpointMaster, d.term) }

// parse returns the date in an endpoint's name, or false if it is not from a request since the election.
func (d *reportDates) parse(endpoint string) (date uint64, ok bool) {
	text, ok := strings.CutPrefix(endpoint, d.prefix())
	date, err := strconv.ParseUint(text, 10, 64)
	return date, ok && err == nil && date > d.elected
}
