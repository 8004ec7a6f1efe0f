package adminapi

import (
	"regexp"

	"raftmaster/transport/hosts"
)

// WorkerHostName matches usual host names with which every worker's ID can start. They mean a host, not an ID.
var WorkerHostName = regexp.MustCompile(`^worker(-[0-9]{1,4})?$`)

// Name returns the name of the worker's host if one is known, or else its IP address.
func (w Worker) Name() string {
	if w.HostName != "" {
		return w.HostName
	}
	return w.Host
}

// OnHost reports whether name is the address, the name or the short name of the worker's host.
func (w *Worker) OnHost(name string) bool {
	return hosts.Matches(name, w.Host) || hosts.Matches(name, w.HostName)
}

// Where returns the name of the executor's host if one is known, or else the host:port of its worker.
func (e *Executor) Where() string {
	if e.HostName != "" {
		return e.HostName
	}
	return e.Worker
}
