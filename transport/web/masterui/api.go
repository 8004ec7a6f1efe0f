package masterui

import (
	_ "embed"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/singleflight"
	"golang.org/x/time/rate"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/web/httpserver"
	"raftmaster/transport/web/webauth"
)

const (
	// maxDrillEntries limits one response of /v1/drill/log.
	maxDrillEntries = 4096
	// checkInterval is the least time between the starts of two calls of State.Check.
	checkInterval = 100 * time.Millisecond
)

// openAPI describes /v1. It is generated: go test ./transport/web/masterui -run OpenAPI -update.
//
//go:embed assets/openapi.json
var openAPI []byte

// readRoutes registers the GET routes under /v1.
func (h *Handler) readRoutes() {
	state := h.opts.State
	h.handle("/v1/", h.api(func(r *http.Request) (any, error) {
		return nil, adminapi.Errorf(adminapi.CodeUnknownRoute, "unknown API route %s", r.URL.Path)
	}))
	h.get("/v1/openapi.json", func(w http.ResponseWriter, r *http.Request) {
		uibase.WriteBody(w, r, http.StatusOK, jsonType, openAPI)
	})
	// Unlike the probes /leader and /readyz, these two respond with 200 in every state.
	h.get("/v1/leader", h.value(func() any { return adminapi.LeaderOf(state.Brief()) }))
	h.get("/v1/health", h.value(func() any { return adminapi.HealthOf(state.Brief()) }))
	status := h.list(h.value(func() any {
		st := state.Status()
		st.Alarms = notNil(st.Alarms)
		st.Attention = notNil(st.Attention)
		st.Notes = notNil(st.Notes)
		st.Refusals = notNil(st.Refusals)
		st.Quorum.Peers = notNil(st.Quorum.Peers)
		st.LeaderChanges = notNil(st.LeaderChanges)
		return st
	}))
	checkedStatus := h.afterCheck(status)
	h.get("/v1/status", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("check") == "true" {
			checkedStatus(w, r)
		} else {
			status(w, r)
		}
	})
	h.get("/v1/peers", h.value(func() any {
		st := state.Brief()
		st.Quorum.Peers = notNil(st.Quorum.Peers)
		return adminapi.PeersResponse{Source: sourceOf(st), Quorum: st.Quorum}
	}))
	h.get("/v1/events", h.list(h.api(h.serveEvents)))
	h.get("/v1/logs", h.logRead(h.api(h.serveLogs)))

	h.objectRoutes()
	h.sharingRoutes()
	h.get("/v1/fit", h.stateAPI(func(r *http.Request, source adminapi.Source) (any, error) {
		fit, err := h.fit(r)
		return adminapi.FitResponse{Source: source, Fit: fit}, err
	}))

	if drills := h.opts.Drills; drills != nil {
		h.get("/v1/drill", h.value(func() any { return drills.DrillStatus() }))
		h.get("/v1/drill/state", h.stateAPI(func(_ *http.Request, source adminapi.Source) (any, error) {
			st := drills.DrillState()
			st.Source = source
			st.Workers = notNil(st.Workers)
			st.Apps = notNil(st.Apps)
			st.Drivers = notNil(st.Drivers)
			st.Executors = notNil(st.Executors)
			return st, nil
		}))
		h.get("/v1/drill/log", h.list(h.api(func(r *http.Request) (any, error) {
			after, err := uintParam(r, "after")
			if err != nil {
				return nil, err
			}
			source := sourceOf(state.Brief())
			log := drills.DrillLog(after, maxDrillEntries)
			log.Source = source
			log.Entries = notNil(log.Entries)
			return log, nil
		})))
	}
}

// sharingRoutes registers the routes that read the state of fair sharing.
func (h *Handler) sharingRoutes() {
	details := h.opts.Details
	h.get("/v1/sharing", h.stateAPI(func(_ *http.Request, source adminapi.Source) (any, error) {
		return adminapi.SharingResponse{Source: source, Sharing: details.Sharing()}, nil
	}))
	h.get("/v1/sharing/dry-run", h.stateAPI(func(r *http.Request, source adminapi.Source) (any, error) {
		query := r.URL.Query()
		if err := adminapi.CheckParams(query, "grace", "overcommit"); err != nil {
			return nil, err
		}
		overcommit, err := adminapi.ParseOvercommit(query.Get("overcommit"))
		if err != nil {
			return nil, err
		}
		req := adminapi.SharingRequest{On: true, Grace: query.Get("grace"), Overcommit: overcommit}
		change, err := details.PreviewSharing(req)
		return adminapi.SharingDryRunResponse{Source: source, SharingChange: change}, err
	}))
}

// afterCheck calls next after a State.Check that has begun since the request arrived. A check writes to the disk of
// every master, so all requests that arrive within checkInterval share one.
func (h *Handler) afterCheck(next http.HandlerFunc) http.HandlerFunc {
	var upcoming singleflight.Group
	pace := rate.NewLimiter(rate.Every(checkInterval), 1)
	check := func(w http.ResponseWriter, r *http.Request) {
		_, _, _ = upcoming.Do("", func() (any, error) { // there is no result
			time.Sleep(pace.Reserve().Delay())
			upcoming.Forget("")
			h.opts.State.Check(httpserver.ServerContext(r))
			return nil, nil
		})
		next(w, r)
	}
	return webauth.NewLimiter(maxChecks, maxChecksPerIP).Wrap(queueTimeout, check, h.serveBusy)
}

// objectRoutes registers the routes for workers, applications, drivers and executors.
func (h *Handler) objectRoutes() {
	state := h.opts.State
	details := h.opts.Details
	h.get("/v1/workers", h.stateRoute(func(w http.ResponseWriter, r *http.Request, source adminapi.Source) {
		c := state.Cluster()
		head := listHead{Source: source, DrainedHosts: notNil(c.DrainedHosts)}
		writeTable(h, w, r, head, "workers", adminapi.WorkerTable, c.Workers)
	}))
	h.get("/v1/apps", h.stateRoute(func(w http.ResponseWriter, r *http.Request, source adminapi.Source) {
		table := adminapi.AppTable
		table.Order = func(x, y *adminapi.App) int { return activeThenLastEnded(x.EndMillis, y.EndMillis) }
		writeTable(h, w, r, listHead{Source: source}, "apps", table, h.explainedCluster().Apps)
	}))
	h.get("/v1/drivers", h.stateRoute(func(w http.ResponseWriter, r *http.Request, source adminapi.Source) {
		table := adminapi.DriverTable
		table.Order = func(x, y *adminapi.Driver) int { return activeThenLastEnded(x.EndedMillis, y.EndedMillis) }
		writeTable(h, w, r, listHead{Source: source}, "drivers", table, h.explainedCluster().Drivers)
	}))
	h.get("/v1/executors", h.stateRoute(h.serveExecutors))
	h.get("/v1/incompatible", h.stateRoute(func(w http.ResponseWriter, r *http.Request, source adminapi.Source) {
		writeList(h, w, r, source, "pairs", details.Exclusions())
	}))

	h.get("/v1/worker", h.byID(func(_ *http.Request, id string, source adminapi.Source) (any, bool) {
		worker, ok := details.Worker(id)
		return adminapi.WorkerResponse{Source: source, WorkerDetail: worker}, ok
	}, adminapi.KindWorker))
	h.get("/v1/app", h.byID(func(_ *http.Request, id string, source adminapi.Source) (any, bool) {
		app, ok := details.App(id)
		app.App.Wait = details.Explain()[id]
		return adminapi.AppResponse{Source: source, AppDetail: app}, ok
	}, adminapi.KindApp))
	h.get("/v1/driver", h.byID(func(_ *http.Request, id string, source adminapi.Source) (any, bool) {
		driver, ok := details.Driver(id)
		driver.Wait = details.Explain()[id]
		return adminapi.DriverResponse{Source: source, Driver: driver}, ok
	}, adminapi.KindDriver))
	h.get("/v1/why-waiting", h.byID(func(r *http.Request, id string, source adminapi.Source) (any, bool) {
		why, ok := h.whyWaiting(r.Context(), webauth.Authenticated(r), id)
		return adminapi.WhyResponse{Source: source, WhyWaiting: why}, ok
	}, adminapi.KindApp, adminapi.KindDriver))
	h.get("/v1/resolve", h.stateAPI(func(r *http.Request, source adminapi.Source) (any, error) {
		kinds := r.URL.Query()["kind"]
		if len(kinds) == 0 {
			kinds = allKinds
		}
		var distinct []string
		for _, kind := range kinds {
			if !slices.Contains(allKinds, kind) {
				return nil, badRequest("kind must be app, driver or worker")
			}
			if !slices.Contains(distinct, kind) {
				distinct = append(distinct, kind)
			}
		}
		ref, err := details.Resolve(r.URL.Query().Get("id"), distinct...)
		return adminapi.ResolveResponse{Source: source, Ref: ref}, err
	}))
}

var allKinds = []string{adminapi.KindApp, adminapi.KindDriver, adminapi.KindWorker}

func (h *Handler) serveExecutors(w http.ResponseWriter, r *http.Request, source adminapi.Source) {
	head := listHead{Source: source}
	appID := ""
	if name := r.URL.Query().Get("app"); name != "" {
		app, err := h.opts.Details.Resolve(name, adminapi.KindApp)
		if err != nil {
			h.writeError(w, r, err)
			return
		}
		appID = app.ID
	}
	writeTable(h, w, r, head, "executors", adminapi.ExecutorTable, h.opts.State.Executors(appID), "app")
}

// value adapts a function that returns a JSON response and cannot fail.
func (h *Handler) value(get func() any) http.HandlerFunc {
	return h.api(func(*http.Request) (any, error) { return get(), nil })
}

// byID serves the object that the query parameter "id" names; see Details.Resolve.
func (h *Handler) byID(
	find func(*http.Request, string, adminapi.Source) (any, bool), kinds ...string,
) http.HandlerFunc {
	return h.stateAPI(func(r *http.Request, source adminapi.Source) (any, error) {
		ref, err := h.opts.Details.Resolve(r.URL.Query().Get("id"), kinds...)
		if adminapi.ErrorCode(err) == adminapi.CodeNotFound && source.State != adminapi.StateAlive {
			err = adminapi.Errorf(adminapi.CodeNotFound, "%v; this master is STANDBY, so its state may be stale", err)
		}
		if err != nil {
			return nil, err
		}
		if v, ok := find(r, ref.ID, source); ok {
			return v, nil
		}
		return nil, adminapi.Errorf(adminapi.CodeNotFound, "%s is no longer retained", ref.ID)
	})
}

var errNotLoaded = adminapi.Errorf(adminapi.CodeNoLeader, "%s", adminapi.NotLoaded)

// stateRoute adapts a function that reads the replicated state, and fails while that is not loaded. The source is
// determined first, because the state is only then as recent as ALIVE promises.
func (h *Handler) stateRoute(serve func(http.ResponseWriter, *http.Request, adminapi.Source)) http.HandlerFunc {
	return h.list(func(w http.ResponseWriter, r *http.Request) {
		st := h.opts.State.Brief()
		if !st.StateKnown() {
			h.writeError(w, r, errNotLoaded)
			return
		}
		serve(w, r, sourceOf(st))
	})
}

// stateAPI is stateRoute for a function that returns a JSON response.
func (h *Handler) stateAPI(get func(*http.Request, adminapi.Source) (any, error)) http.HandlerFunc {
	return h.stateRoute(func(w http.ResponseWriter, r *http.Request, source adminapi.Source) {
		h.api(func(r *http.Request) (any, error) { return get(r, source) })(w, r)
	})
}

func sourceOf(st adminapi.Status) adminapi.Source {
	return adminapi.Source{Node: st.Address, State: st.State, Term: st.Term, AppliedIndex: st.AppliedIndex}
}

// explainedCluster returns the cluster with Wait filled in.
func (h *Handler) explainedCluster() adminapi.Cluster {
	c := h.opts.State.Cluster()
	c.SetWaits(h.opts.Details.Explain())
	return c
}
