package canary

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"raftmaster/cluster/client/submit"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

// Worker states, as both kinds of master report them.
const (
	workerAlive = "ALIVE"
	workerDead  = "DEAD"
)

func address(w *adminapi.Worker) string {
	return sparkmsg.Address{Host: w.Host, Port: int32(w.Port)}.String()
}

// hasName reports whether name is the worker's ID, HOST:PORT or HOST.
func hasName(w *adminapi.Worker, name string) bool {
	return name == w.ID || name == address(w) || w.OnHost(name)
}

// selectWorkers returns the named workers, or all current ones if names is empty, without those in skip.
func (v *clusterView) selectWorkers(names, skip []string) ([]*adminapi.Worker, error) {
	var selected []*adminapi.Worker
	for _, name := range names {
		w, err := v.find(name)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(selected, w) {
			selected = append(selected, w)
		}
	}
	for i := range v.workers {
		if w := &v.workers[i]; len(names) == 0 && !v.replaced(w) {
			selected = append(selected, w)
		}
	}
	if len(selected) == 0 {
		return nil, &InvalidError{"select workers", "the cluster has no workers"}
	}
	selected = slices.DeleteFunc(selected, func(w *adminapi.Worker) bool {
		return slices.ContainsFunc(skip, func(name string) bool { return hasName(w, name) })
	})
	if len(selected) == 0 {
		return nil, &InvalidError{"select workers", "all are skipped"}
	}
	return selected, nil
}

// find returns the only worker with a name. Live workers take precedence.
func (v *clusterView) find(name string) (*adminapi.Worker, error) {
	var matches, alive []*adminapi.Worker
	for i := range v.workers {
		if w := &v.workers[i]; hasName(w, name) {
			matches = append(matches, w)
			if w.State == workerAlive {
				alive = append(alive, w)
			}
		}
	}
	if len(alive) > 0 {
		matches = alive
	}
	switch len(matches) {
	case 0:
		return nil, &InvalidError{"worker " + strconv.Quote(name), "not found; give its ID or HOST:PORT"}
	case 1:
		return matches[0], nil
	}
	var addresses []string
	for _, w := range matches {
		addresses = append(addresses, address(w))
	}
	return nil, &InvalidError{"worker " + strconv.Quote(name), "ambiguous; it matches " + strings.Join(addresses, ", ")}
}

// replaced reports whether w is a dead worker that was restarted: a live worker has its address, or started later on
// its host. A live worker that started earlier is just another worker on the same host.
func (v *clusterView) replaced(w *adminapi.Worker) bool {
	return w.State == workerDead && slices.ContainsFunc(v.workers, func(other adminapi.Worker) bool {
		return other.State != workerDead && other.Host == w.Host &&
			(other.Port == w.Port || startedLater(other.ID, w.ID))
	})
}

// startTimePattern matches the start time in a worker ID (deploy/worker/Worker.scala, generateWorkerId).
var startTimePattern = regexp.MustCompile(`(?:^|[^0-9])([0-9]{14})(?:[^0-9]|$)`)

// startedLater compares two worker IDs. If one has no time (spark.worker.idPattern), the live worker counts as later.
func startedLater(liveID, deadID string) bool {
	live, dead := startTimePattern.FindStringSubmatch(liveID), startTimePattern.FindStringSubmatch(deadID)
	return live == nil || dead == nil || live[1] > dead[1]
}

// whyUnavailable returns the reason why a worker cannot get an executor of memoryMB, or "".
func whyUnavailable(w *adminapi.Worker, memoryMB int) string {
	state := "worker is " + w.State
	if w.Note != "" {
		state += ": " + w.Note
	}
	free := w.MemoryMB - w.MemoryUsedMB
	switch {
	case w.State == workerDead:
		return state + "; restart it, or use --skip " + adminapi.ShellQuote(w.ID) + " if it was removed permanently"
	case w.State != workerAlive:
		return state
	case w.Draining:
		return "worker is drained; run raftctl undrain " + adminapi.ShellQuote(w.ID)
	case w.CoresUsed >= w.Cores:
		return fmt.Sprintf("worker is full: all %d cores are in use", w.Cores)
	case free < memoryMB:
		return fmt.Sprintf("worker is full: %d of %d MiB are free, %d are needed", free, w.MemoryMB, memoryMB)
	case w.SparkVersion == "":
		return "Spark release is unknown because the worker's web page is unavailable; set --spark-version"
	case !submit.IsSupportedRelease(w.SparkVersion):
		return "Spark " + w.SparkVersion + " is not supported: use " + sparkmsg.SupportedReleases()
	}
	return ""
}
