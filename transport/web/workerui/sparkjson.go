package workerui

import (
	"net/http"

	"raftmaster/transport/internal/uibase"
)

// serveJSON serves /json/ (JsonProtocol.writeWorkerState). The format is the same in Spark 3.5 and 4.
func (h *Handler) serveJSON(w http.ResponseWriter, r *http.Request) {
	uibase.StreamJSON(w, r, h.opts.Log, workerState(h.backend.View()))
}

func workerState(v View) uibase.Object {
	used := resources(v.Resources, func(r Resource) []string { return r.UsedAddresses })
	return uibase.Object{
		{"id", v.ID},
		{"masterurl", v.MasterURL},
		{"masterwebuiurl", v.MasterWebURL},
		{"cores", v.Cores},
		{"coresused", v.CoresUsed},
		{"memory", v.MemoryMB},
		{"memoryused", v.MemoryUsedMB},
		{"resources", resources(v.Resources, allAddresses)},
		{"resourcesused", used},
		{"executors", uibase.ListOf(v.Executors, executor)},
		{"finishedexecutors", uibase.ListOf(v.FinishedExecutors, executor)},
	}
}

// resources maps the name of each resource to its ResourceInformation.toJson, with the given addresses.
func resources(list []Resource, addresses func(Resource) []string) uibase.Object {
	out := uibase.Object{}
	for _, r := range list {
		items := uibase.ListOf(addresses(r), func(address string) any { return address })
		out = append(out, uibase.Field{Name: r.Name, Value: uibase.Object{{"name", r.Name}, {"addresses", items}}})
	}
	return out
}

func allAddresses(r Resource) []string { return r.Addresses }

// executor is JsonProtocol.writeExecutorRunner.
func executor(e Executor) any {
	return uibase.Object{
		{"id", e.ID},
		{"memory", e.MemoryMB},
		{"resources", resources(e.Resources, allAddresses)},
		{"appid", e.AppID},
		{"appdesc", application(e.App)},
	}
}

// application is JsonProtocol.writeApplicationDescription; both spellings of "per executor" are Spark's.
func application(a App) uibase.Object {
	requests := make(uibase.Array, len(a.ResourcesPerExecutor))
	for i, r := range a.ResourcesPerExecutor {
		requests[i] = uibase.Object{{"name", r.Name}, {"amount", r.Amount}}
	}
	return uibase.Object{
		{"name", a.Name},
		{"cores", a.MaxCores},
		{"memoryperexecutor", a.MemoryPerExecutorMB},
		{"resourcesperexecutor", requests},
		{"memoryperslave", a.MemoryPerExecutorMB},
		{"resourcesperslave", requests},
		{"user", a.User},
		{"command", a.Command},
	}
}
