package adminapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
)

const (
	// A burst has at least minBurst events that are alike and at most burstGapMillis apart.
	minBurst       = 4
	burstGapMillis = 60_000
	// maxListedJobs is the number of jobs whose simultaneous failures still get a line each.
	maxListedJobs = 10
	// shownJobs is the number of jobs that Burst.Jobs names.
	shownJobs = 3
)

// Burst is one line of the history: a single event, or many that are alike, oldest first.
type Burst []*Event

// Alike reports whether two events may be in the same burst.
func Alike(a, b *Event) bool { return a.likeness() == b.likeness() }

type likeness struct {
	kind, message, actor string
	failure              bool
	// beneficiary is the Reason of a reclaim, which says for whom it was made.
	beneficiary string
}

func (e *Event) likeness() likeness {
	l := likeness{kind: e.Kind, message: e.Message, actor: e.Actor, failure: e.Failure}
	if e.Kind == "executor" && !e.Failure {
		l.beneficiary = e.Reason
	}
	return l
}

// Fold returns the lines for events, which are oldest first, in the order of their last events. Other events may lie
// between those of a burst. A diagnosis that a failure carries gets no line of its own.
func Fold(events []*Event) []Burst {
	events = withoutCarriedDiagnoses(events)
	var series []Burst
	open := map[likeness]int{} // indexes into series
	position := make(map[*Event]int, len(events))
	for n, e := range events {
		position[e] = n
		i, found := open[e.likeness()]
		if !found || e.TimeMillis-series[i].Last().TimeMillis > burstGapMillis {
			i = len(series)
			open[e.likeness()] = i
			series = append(series, nil)
		}
		series[i] = append(series[i], e)
	}
	var lines []Burst
	for _, s := range series {
		for _, b := range s.splitFailures() {
			if len(b) >= minBurst {
				lines = append(lines, b)
			} else {
				lines = slices.AppendSeq(lines, slices.Chunk(b, 1))
			}
		}
	}
	slices.SortFunc(lines, func(a, b Burst) int { return position[a.Last()] - position[b.Last()] })
	return lines
}

func withoutCarriedDiagnoses(events []*Event) []*Event {
	type finding struct{ job, diagnosis string }
	carried := map[finding]bool{}
	for _, e := range events {
		if e.Kind != KindDiagnosis && e.Diagnosis != "" {
			carried[finding{e.JobID(), e.Diagnosis}] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(events), func(e *Event) bool {
		return e.Kind == KindDiagnosis && carried[finding{e.JobID(), e.Diagnosis}]
	})
}

// splitFailures separates the failures of a few different jobs, so that each shows its owner and its cause.
func (b Burst) splitFailures() []Burst {
	if jobs := b.byJob(); b.Last().Failure && len(jobs) <= maxListedJobs {
		return jobs
	}
	return []Burst{b}
}

// byJob groups the events by name and user, in order of appearance.
func (b Burst) byJob() []Burst {
	var jobs []Burst
	index := map[[2]string]int{}
	for _, e := range b {
		key := [2]string{e.Name, e.User}
		if _, found := index[key]; !found {
			index[key] = len(jobs)
			jobs = append(jobs, nil)
		}
		jobs[index[key]] = append(jobs[index[key]], e)
	}
	return jobs
}

// Last returns the newest event.
func (b Burst) Last() *Event { return b[len(b)-1] }

// Count returns the number and kind of the subjects, such as "2,000 workers", or else "7 times". A single
// subject is named: "driver-1 (7 times)". So are masters: "a:7077, b:7077 (7 times)".
func (b Burst) Count() string {
	nouns := map[string]string{
		KindWorker: "workers", KindApp: "applications", KindDriver: "drivers", "executor": "executors",
	}
	times := humanize.Comma(int64(len(b))) + " times"
	subjects := map[string]bool{}
	for _, e := range b {
		subjects[e.Subject] = true
	}
	if slices.Contains(masterKinds, b.Last().Kind) {
		return strings.Join(slices.Sorted(maps.Keys(subjects)), ", ") + " (" + times + ")"
	}
	noun, found := nouns[b.Last().Kind]
	if !found {
		return times
	}
	if len(subjects) == 1 && len(b) > 1 {
		return b.Last().Subject + " (" + times + ")"
	}
	return humanize.Comma(int64(len(subjects))) + " " + noun
}

// Jobs names the first few jobs with their users, such as "etl (user ann), export (user bob) and 12 more", if any.
func (b Burst) Jobs() string {
	var names []string
	for _, job := range b.byJob() {
		e := job.Last()
		if e.Name != "" && e.User != "" {
			names = append(names, e.Name+" (user "+e.User+")")
		} else if e.Name != "" {
			names = append(names, e.Name)
		}
	}
	if len(names) > shownJobs {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shownJobs], ", "), len(names)-shownJobs)
	}
	return strings.Join(names, ", ")
}
