package masterui

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"raftmaster/transport/adminapi"
)

// operation describes one method of a /v1 route for the OpenAPI document.
type operation struct {
	route             string // "METHOD /path"
	id, summary, text string
	params            []parameter
	// request and response are values of adminapi types, or the media type of another body as a string.
	request, response any
	// others lists further media types of the response, and headers its headers with their descriptions.
	others  []string
	headers map[string]string
	// operator is set for a GET that requires the role operate, as every POST does.
	operator bool
	// errors lists the statuses that only some routes return.
	errors []int
	tag    string
}

type parameter struct {
	name, kind, text string // kind is a JSON type; "array" holds strings
	required         bool
}

func required(name, text string) parameter { return parameter{name, "string", text, true} }

func optional(name, kind, text string) parameter { return parameter{name, kind, text, false} }

const apiDescription = "The administration API of a raftmaster master, on the port of its web UI.\n\n" +
	"Every master responds to reads from its own copy of the state. If `state` in a response is `ALIVE`, it includes " +
	"every acknowledged change; that of a `STANDBY` may be stale. Most changes need the leader: a standby responds " +
	"with 409, the code `not_leader` and the leader's `web_url`. A request with `dry_run` changes nothing.\n\n" +
	"Times are milliseconds since the Unix epoch, and durations are milliseconds. A list or map that is null is " +
	"empty. Later releases may add fields and values to responses. Programs must match on codes, never on text.\n\n" +
	"Reading needs a credential once the token file has a `read` token or `spark.ui.filters` is set. Changes need " +
	"an `operate` token, or on a master without any protection, a caller on its own machine. " +
	"With `--web-tls-client-ca`, every request also needs a client certificate."

var errorStatuses = map[int]string{
	400: "A parameter or the body is invalid, or a name is ambiguous (`bad_request`).",
	401: "The token is missing or invalid (`unauthorized`).",
	403: "The caller may not make this request (`unauthorized`, `read_only_token`).",
	404: "The object is unknown (`not_found`), or this master does not serve the route (`unknown_route`).",
	409: "Another master leads (`not_leader`), or the request is not safe or possible now (`refused`).",
	415: "The Content-Type is wrong (`bad_request`).",
	500: "The master failed (`internal`).",
	502: "The worker cannot be reached (`unreachable`).",
	503: "There is no leader (`no_leader`), or a concurrency limit was reached (`busy`).",
	504: "The outcome is unknown (`timeout`).",
}

// tableParams returns the parameters of a list.
func tableParams[T any](t adminapi.Table[T], more ...parameter) []parameter {
	const when = " this time, given in RFC 3339 format or as a duration before now, such as `90m` or `7d`."
	since := strings.TrimSuffix(t.Time+"` or `"+t.End, "` or `")
	params := []parameter{
		optional("q", "string", "Text to find, ignoring case, in `"+strings.Join(t.Search, "`, `")+"`."),
		optional("since", "string", "Only rows whose `"+since+"` is not before"+when),
		optional("until", "string", "Only rows whose `"+t.Time+"` is before"+when),
		optional("sort", "string", "A text, number or boolean field of the rows. The prefix `-` reverses the order."),
		optional("limit", "integer", "The number of rows per page."),
		optional("page", "integer", "The page, counted from 1."),
	}
	for _, name := range t.Filters {
		text := "Only rows whose `" + name + "` is one of these comma-separated values."
		if name == "state" {
			text = "Comma-separated states, in any case: `" + strings.Join(t.AllStates(), "`, `") + "`."
		}
		params = append(params, optional(name, "string", text))
	}
	return append(params, more...)
}

var notFound = []int{http.StatusNotFound}

func operations() []operation {
	var all []operation
	for _, group := range []struct {
		tag string
		ops []operation
	}{
		{"Cluster", clusterOperations()}, {"Workloads", workloadOperations()}, {"Changes", changeOperations()},
		{"Maintenance", maintenanceOperations()}, {"Drills", drillOperations()},
	} {
		for _, op := range group.ops {
			op.tag = group.tag
			all = append(all, op)
		}
	}
	return all
}

func clusterOperations() []operation {
	return []operation{
		{route: "GET /v1/openapi.json", id: "getOpenAPI", summary: "This document", response: "application/json"},
		{route: "GET /v1/leader", id: "getLeader", summary: "The leader", response: adminapi.LeaderResponse{},
			text: "Unlike the probe `/leader`, it responds with 200 on every master."},
		{route: "GET /v1/health", id: "getHealth", summary: "This master's readiness", response: adminapi.Health{},
			text: "Unlike the probe `/readyz`, it responds with 200 in every state."},
		{route: "GET /v1/status", id: "getStatus", summary: "This master's view of itself and the cluster",
			response: adminapi.Status{}, params: []parameter{
				optional("check", "boolean", "Test the disk and the links first, which takes up to two seconds."),
			}},
		{route: "GET /v1/peers", id: "listPeers", summary: "The masters", response: adminapi.PeersResponse{}},
		{route: "GET /v1/events", id: "listEvents", summary: "The event history, oldest first",
			text:     fmt.Sprintf("A response has at most %d events; continue with `after`.", maxEventsPerResponse),
			response: adminapi.EventsResponse{},
			params: tableParams(adminapi.EventTable,
				optional("after", "integer", "Only events with a higher `seq`."),
				optional("subject", "string", "Like `q`."),
				optional("failed", "boolean", "Only failures."),
			)},
		{route: "GET /v1/logs", id: "readLog", summary: "A part of the log of an executor, a driver or this master",
			text:     "Without `app` and `driver` it returns this master's log, which requires the role `operate`.",
			response: adminapi.Log{}, errors: []int{404, 409, 502, 504}, params: []parameter{
				optional("app", "string", "An application."),
				optional("executor", "string", "The executor's number. The default is the last one that failed, if "+
					"executors keep exiting or the application has ended; otherwise the oldest running executor, or "+
					"else the one that ended last."),
				optional("driver", "string", "A cluster-mode driver."),
				optional("stream", "string", "`stderr`, the default, or `stdout`."),
				optional("offset", "integer", "The first byte. If it is negative or absent, the end is returned."),
				optional("length", "integer", fmt.Sprintf("The number of bytes: by default %d, at most %d.",
					adminapi.DefaultLogBytes, adminapi.MaxLogBytes)),
			}},
	}
}

func workloadOperations() []operation {
	id := func(text string) []parameter { return []parameter{required("id", text)} }
	const appName = "An application's ID, a unique prefix of it, or its name."
	return []operation{
		{route: "GET /v1/workers", id: "listWorkers", summary: "Live and dead workers",
			params: tableParams(adminapi.WorkerTable), response: adminapi.WorkersResponse{}},
		{route: "GET /v1/worker", id: "getWorker", summary: "A worker with its executors and drivers", errors: notFound,
			params:   id("A worker's ID, a unique prefix of it, its host or its HOST:PORT."),
			response: adminapi.WorkerResponse{}},
		{route: "GET /v1/apps", id: "listApps", summary: "Active and completed applications",
			params: tableParams(adminapi.AppTable), response: adminapi.AppsResponse{}},
		{route: "GET /v1/app", id: "getApp", summary: "An application with its executors",
			params: id(appName), response: adminapi.AppResponse{}, errors: notFound},
		{route: "GET /v1/drivers", id: "listDrivers", summary: "Active and completed cluster-mode drivers",
			params: tableParams(adminapi.DriverTable), response: adminapi.DriversResponse{}},
		{route: "GET /v1/driver", id: "getDriver", summary: "A cluster-mode driver", errors: notFound,
			params: id("A driver's ID or a unique prefix of it."), response: adminapi.DriverResponse{}},
		{route: "GET /v1/executors", id: "listExecutors", summary: "Unfinished executors", errors: notFound,
			params:   tableParams(adminapi.ExecutorTable, optional("app", "string", appName)),
			response: adminapi.ExecutorsResponse{}},
		{route: "GET /v1/why-waiting", id: "explainWaiting", summary: "Why an application or driver waits",
			params:   id("An application or driver, by its ID, a unique prefix of it, or its name."),
			response: adminapi.WhyResponse{}, errors: notFound},
		{route: "GET /v1/fit", id: "fit", summary: "How many executors of a size would start now",
			response: adminapi.FitResponse{}, params: []parameter{
				{"cores", "integer", "The cores of one executor.", true},
				{"memory_mb", "integer", "The memory of one executor, in MiB.", true},
			}},
		{route: "GET /v1/sharing", id: "getSharing", summary: "Fair sharing: the setting, and who holds what",
			response: adminapi.SharingResponse{}},
		{route: "GET /v1/sharing/dry-run", id: "previewSharing", summary: "What fair sharing would reclaim now",
			text: "It is the dry run of turning sharing on, but needs only the right to read.",
			params: []parameter{optional("grace", "string", "A duration such as `60s`, or `never`."),
				optional("overcommit", "integer", "How many times a worker's cores may be booked.")},
			response: adminapi.SharingDryRunResponse{}},
		{route: "GET /v1/incompatible", id: "listExclusions", summary: "Worker exclusions caused by failed launches",
			response: adminapi.ExclusionsResponse{}},
		{route: "GET /v1/resolve", id: "resolveName", summary: "The ID for a name or prefix", errors: notFound,
			params: append(id("An ID, a unique prefix of one, an application's name or a worker's host."),
				optional("kind", "array", "`app`, `driver` or `worker`. The default is all three.")),
			response: adminapi.ResolveResponse{}},
	}
}

func changeOperations() []operation {
	return []operation{
		{route: "POST /v1/kill", id: "kill", summary: "Kill an application or driver",
			text: "The ID must be complete.", request: adminapi.KillRequest{}, response: adminapi.KillResult{}},
		{route: "POST /v1/drain", id: "drain", summary: "Stop or resume placing new work on a host",
			request: adminapi.DrainRequest{}, response: adminapi.WorkerChange{}},
		{route: "POST /v1/decommission", id: "decommission", summary: "Decommission workers, irreversibly",
			request: adminapi.DecommissionRequest{}, response: adminapi.WorkerChange{}},
		{route: "POST /v1/clear", id: "clearCompleted", summary: "Remove the completed applications and drivers",
			request: adminapi.ClearRequest{}, response: adminapi.ClearResult{}},
		{route: "POST /v1/clear-incompatible", id: "clearExclusions", summary: "Clear the exclusions of a worker",
			request: adminapi.ClearExclusionsRequest{}, response: adminapi.ClearExclusionsResult{}},
		{route: "POST /v1/sharing/set", id: "setSharing", summary: "Turn fair sharing on or off",
			request: adminapi.SharingRequest{}, response: adminapi.SharingChange{}},
		{route: "POST /v1/transfer-leadership", id: "transferLeadership", summary: "Make another master the leader",
			request: adminapi.TransferRequest{}, response: adminapi.TransferResult{}},
		{route: "POST /v1/peers/add", id: "addPeer", summary: "Add a master",
			request: adminapi.AddPeerRequest{}, response: adminapi.PeerChange{}},
		{route: "POST /v1/peers/promote", id: "promotePeer", summary: "Make a non-voter a voter",
			request: adminapi.PromotePeerRequest{}, response: adminapi.PeerChange{}},
		{route: "POST /v1/peers/remove", id: "removePeer", summary: "Remove a master permanently",
			request: adminapi.RemovePeerRequest{}, response: adminapi.PeerChange{}},
		{route: "POST /v1/upgrade/finalize", id: "finalizeUpgrade", summary: "Raise the cluster's protocol version",
			request: adminapi.FinalizeRequest{}, response: adminapi.FinalizeResult{}},
		{route: "POST /v1/hand-over", id: "handOver", summary: "Hand the cluster over to Spark's master",
			text:    "This is one step of `raftctl migrate --back`.",
			request: adminapi.HandOverRequest{}, response: adminapi.HandOverRequest{}},
	}
}

func maintenanceOperations() []operation {
	return []operation{
		{route: "GET /v1/snapshot", id: "saveSnapshot", summary: "Download this master's copy of the state",
			text: "A snapshot contains the secrets of applications.", operator: true,
			response: adminapi.SnapshotContentType, errors: []int{409}, headers: map[string]string{
				adminapi.HeaderSnapshotIndex: "The last log entry in the snapshot.",
				adminapi.HeaderSnapshotBytes: "The estimated size, if it is known.",
			}},
		{route: "POST /v1/snapshot/restore", id: "restoreSnapshot", summary: "Replace the state with a snapshot",
			request: adminapi.SnapshotContentType, response: adminapi.RestoreResult{}, params: []parameter{
				optional("dry_run", "boolean", "Verify the snapshot, but change nothing."),
				optional("force_other_cluster", "boolean", "Accept a snapshot of another cluster."),
			}},
		{route: "GET /v1/log-level", id: "getLogLevel", summary: "This master's log level",
			response: adminapi.LogLevel{}},
		{route: "POST /v1/log-level", id: "setLogLevel", summary: "Change this master's log level",
			request: adminapi.LogLevelRequest{}, response: adminapi.LogLevel{}},
		{route: "GET /v1/debug", id: "listDebugParts", summary: "The parts of a debug bundle", operator: true,
			response: adminapi.DebugPartsResponse{}},
		{route: "GET /v1/debug/cpu", id: "getCPUProfile", summary: "A CPU profile of this master", operator: true,
			text:     "The code is `refused` while another profile is running.",
			params:   []parameter{optional("for_millis", "integer", "Its length, at most 10000. The default is 5000.")},
			response: "application/octet-stream", errors: []int{http.StatusConflict}},
		{route: "GET /v1/debug/{name}", id: "getDebugPart", summary: "One part of a debug bundle", operator: true,
			text:     "The format of a part may change in any release.",
			params:   []parameter{required("name", "A name from `/v1/debug`.")},
			response: "application/json", others: []string{"text/plain", "application/octet-stream"}, errors: notFound,
			headers: map[string]string{adminapi.HeaderTruncated: "Present if the part was cut at its size limit."}},
	}
}

func drillOperations() []operation {
	all := []operation{
		{route: "GET /v1/drill", id: "getDrill", summary: "This master's drill lock and fault",
			response: adminapi.DrillStatus{}},
		{route: "GET /v1/drill/state", id: "getDrillState", summary: "The replicated state without history",
			response: adminapi.DrillState{}},
		{route: "GET /v1/drill/log", id: "getDrillLog", summary: "Recently applied commands",
			params:   []parameter{optional("after", "integer", "Only commands with a higher index.")},
			response: adminapi.DrillLog{}},
		{route: "POST /v1/drill/lock", id: "lockDrill", summary: "Take or renew the drill lock on this master",
			request: adminapi.DrillLockRequest{}, response: adminapi.DrillStatus{}},
		{route: "POST /v1/drill/release", id: "releaseDrill", summary: "End the fault and release the drill lock",
			request: adminapi.DrillReleaseRequest{}, response: adminapi.DrillStatus{}},
	}
	for _, fault := range [][3]string{
		{adminapi.DrillExit, "drillExit", "Kill this master"},
		{adminapi.DrillRestart, "drillRestart", "Stop this master gracefully, for its supervisor to restart"},
		{adminapi.DrillPause, "drillPause", "Suspend this master"},
		{adminapi.DrillPartition, "drillPartition", "Drop the traffic to and from other masters"},
		{adminapi.DrillSlowDisk, "drillSlowDisk", "Delay each sync of the log"},
		{adminapi.DrillFullDisk, "drillFullDisk", "Fail each write to the log"},
		{adminapi.DrillEnd, "drillEnd", "End the active fault"},
	} {
		all = append(all, operation{route: "POST /v1/drill/" + fault[0], id: fault[1], summary: fault[2],
			request: adminapi.DrillFaultRequest{}, response: adminapi.DrillStatus{}})
	}
	for i := range all {
		all[i].text, all[i].errors = "The route exists only with `--enable-drills`.", slices.Clone(notFound)
	}
	return all
}
