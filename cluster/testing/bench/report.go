package main

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"golang.org/x/term"

	"raftmaster/cluster/ops/load"
)

// Report is the JSON form of a run.
type Report struct {
	Commit  string    `json:"commit"`
	Began   time.Time `json:"began"`
	Machine Machine   `json:"machine"`
	Load    string    `json:"load_average_at_start"`
	Spark   string    `json:"spark"`
	Rounds  int       `json:"rounds"`
	Workers int       `json:"workers"`
	Remarks []string  `json:"remarks"`

	Comparison      []Comparison   `json:"comparison,omitempty"` // of compare
	Scale           Scale          `json:"scale,omitzero"`       // of secure, scale, finish and queue
	Results         []WorkerResult `json:"results,omitempty"`    // of worker
	*FailoverReport                // of failover
}

// newReport returns a report without results.
func newReport(o options) (*Report, error) {
	r := &Report{Commit: commit(), Began: time.Now().UTC(), Spark: o.release, Rounds: o.rounds, Workers: o.workers}
	if inMemory(o.dir) {
		r.Remarks = append(r.Remarks, o.dir+" is on tmpfs: the results do not include the cost of disk syncs")
	}
	averages, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return nil, err
	}
	r.Load = strings.Join(strings.Fields(string(averages))[:3], " ")
	r.Machine, err = describeMachine(o.dir)
	return r, err
}

func (r *Report) print(cmd command) error {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "\nraftmaster %s, load average at the start %s\n%s\n\n", r.Commit, r.Load, r.Machine)
	for _, remark := range r.Remarks {
		fmt.Fprintln(w, "!!!", remark)
	}
	cmd.print(r, w)
	return w.Flush()
}

// logf prints a progress line with the time of day to standard error.
func logf(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%s %s\n", time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// writeJSON writes the report to path. The path "-" means standard output, and "" writes nothing.
func (r *Report) writeJSON(path string) error {
	if path == "" {
		return nil
	}
	data, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	data = append(data, '\n')
	if path == "-" {
		_, err := os.Stdout.Write(data)
		return err
	}
	return os.WriteFile(path, data, 0o644)
}

// format formats measurements with about three significant digits, separated by spaces. Zero is printed as "-".
func format(values ...float64) string {
	var out []string
	for _, v := range values {
		switch {
		case v == 0:
			out = append(out, "-")
		case v < 10:
			out = append(out, fmt.Sprintf("%.2f", v))
		case v < 100:
			out = append(out, fmt.Sprintf("%.1f", v))
		default:
			out = append(out, fmt.Sprintf("%.0f", v))
		}
	}
	return strings.Join(out, " ")
}

// Figures summarize a series of durations in milliseconds.
type Figures struct {
	Median  float64   `json:"median"`
	Worst   float64   `json:"worst"`
	Samples []float64 `json:"samples,omitempty"`
}

// summarize returns the figures of samples, or the zero value if there are none.
func summarize(samples []time.Duration) Figures {
	if len(samples) == 0 {
		return Figures{}
	}
	var list []float64
	for _, s := range samples {
		list = append(list, ms(s))
	}
	return Figures{Median: median(list), Worst: slices.Max(list), Samples: list}
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// median returns the median of list, or 0 if it is empty.
func median(list []float64) float64 {
	n := len(list)
	if n == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(list))
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

// progressLine returns a function that shows the current phase: in place on a terminal, otherwise one line per phase.
func progressLine() func(load.Progress) {
	terminal := term.IsTerminal(int(os.Stderr.Fd()))
	last := ""
	return func(p load.Progress) {
		if terminal {
			fmt.Fprintf(os.Stderr, "\r    %-32s %3.0f %% %10d ", p.Phase, 100*p.Part, p.Done)
			if p.Part >= 1 {
				fmt.Fprintln(os.Stderr)
			}
		} else if p.Phase != last {
			logf("    %s", p.Phase)
		}
		last = p.Phase
	}
}
