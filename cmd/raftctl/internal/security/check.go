package security

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"raftmaster/cluster/config"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

// The results of a port.
const (
	open      = "open"
	closed    = "closed"
	unchecked = "unchecked"
)

const (
	// parallelChecks keeps the check within the common limit of 1,024 open files.
	parallelChecks = 256
	// maxTableRows is the number of ports above which the table omits the closed ports of workers.
	maxTableRows = 50
)

// service is a protocol on a port.
type service struct {
	role, name string
	// check returns open, closed or unchecked, and the evidence.
	check func(ctx context.Context, address string) (result, detail string)
	// fix names the settings that close the port.
	fix string
}

var (
	masterRPC  = service{"master", "rpc", checkSparkRPC, "spark.authenticate=true"}
	masterRaft = service{"master", "raft", checkRaft,
		"spark.authenticate=true, or --cluster-tls-cert without --cluster-tls-mode optional"}
	// masterWeakRPC replaces masterRPC if the master reports a weak secret, which no request could reveal.
	masterWeakRPC = service{"master", "rpc",
		func(context.Context, string) (string, string) { return open, "the secret can be guessed" },
		"a random spark.authenticate.secret (openssl rand -hex 32)"}
	masterREST = service{"master", "rest", checkREST,
		"spark.master.rest.enabled=false, spark.master.rest.filters or --rest-tls-client-ca"}
	masterWeb = service{"master", "web", checkWeb, "--token-file with --web-reads closed, or --web-tls-client-ca"}
	workerRPC = service{"worker", "rpc", checkSparkRPC, "spark.authenticate=true"}
	workerWeb = service{"worker", "web", checkWeb,
		"--token-file; on Spark's worker, spark.ssl.standalone.needClientAuth=true"}
)

// port is the outcome of trying one service at one address.
type port struct {
	// Role is master or worker, and Owner the address of the master or the ID of the worker.
	Role  string `json:"role"`
	Owner string `json:"owner"`
	// Service is rpc, raft, rest or web. It is "all" for ports that could not be discovered.
	Service string `json:"service"`
	Address string `json:"address"`
	Result  string `json:"result"`
	Detail  string `json:"detail"`
	// Fix is set for an open port.
	Fix string `json:"fix"`

	service service
}

func (s service) at(owner, address string) port {
	return port{Role: s.role, Owner: owner, Service: s.name, Address: address, service: s}
}

// undiscovered stands for ports whose addresses are unknown.
func undiscovered(role, owner, reason string) port {
	return port{Role: role, Owner: owner, Service: "all", Result: unchecked, Detail: reason}
}

// checkResult is the JSON output of "security check".
type checkResult struct {
	// Secure is true if all ports were discovered and are closed.
	Secure    bool `json:"secure"`
	Open      int  `json:"open"`
	Closed    int  `json:"closed"`
	Unchecked int  `json:"unchecked"`
	// Masters and Workers count the processes whose ports were tried.
	Masters int    `json:"masters"`
	Workers int    `json:"workers"`
	Ports   []port `json:"ports"`
}

func checkCommand(env *ctl.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "check", Short: "Try every port of every master and worker without credentials",
		Long: `Try every port of every master and live worker without credentials, and without changing anything. The
token and certificate serve only to list the ports. The exit code is 4 if a port is open or could not be checked, so run
the command on a machine that reaches all of them.`,
	}
	return env.Bind(cmd, func(ctx context.Context, _ string) error {
		s, err := env.MemberStatus(ctx)
		if err != nil {
			return err
		}
		if err := s.Conflict(); err != nil {
			return err
		}
		r := checkAll(ctx, append(masterPorts(s), workerPorts(ctx, env, s)...), env.Timeout)
		if err := env.Print(r, r.table); err != nil {
			return err
		}
		return r.problem()
	})
}

// problem returns the error that determines the exit code, or nil.
func (r checkResult) problem() error {
	if r.Secure {
		return nil
	}
	var advice []string
	if r.Open > 0 {
		advice = append(advice, "raftctl security init writes a configuration that closes all ports")
	}
	if r.Unchecked > 0 {
		advice = append(advice, "start the missing processes, or check from a machine that reaches them")
	}
	return ctl.ExitUnhealthy.Errorf("%s open, %d unchecked\nnext: %s",
		ctl.Count(r.Open, "port"), r.Unchecked, ctl.Notes(advice...))
}

// masterPorts lists the ports of the masters that responded and of all masters known to them.
func masterPorts(s ctl.ClusterStatus) (ports []port) {
	seen, webURLs := map[string]bool{}, map[string]bool{}
	add := func(rpc service, address, webURL, restURL string) {
		if seen[address] {
			return
		}
		seen[address] = true
		webURLs[webURL] = true
		ports = append(ports, rpc.at(address, address), masterRaft.at(address, address))
		if webURL == "" { // the master has never been reached, so an empty restURL means nothing
			ports = append(ports, undiscovered("master", address, "its web UI and REST ports are unknown"))
			return
		}
		ports = append(ports, masterWeb.at(address, webURL))
		if restURL != "" {
			ports = append(ports, masterREST.at(address, restURL))
		}
	}
	for _, st := range s.Statuses() {
		rpc := masterRPC
		if st.WeakSecret {
			rpc = masterWeakRPC
		}
		add(rpc, st.Address, st.WebURL, st.RESTURL)
	}
	for _, st := range s.Statuses() {
		for _, p := range st.Quorum.Peers {
			add(masterRPC, p.Address, p.WebURL, p.RESTURL)
		}
	}
	slices.SortStableFunc(ports, func(a, b port) int { return cmp.Compare(a.Owner, b.Owner) })
	for _, f := range ctl.Failures(s) {
		if !webURLs[f.Endpoint] {
			ports = append(ports, undiscovered("master", f.Endpoint, f.Endpoint+": "+f.Error))
		}
	}
	return ports
}

// workerPorts lists the ports of all workers that are not DEAD. Only the leader's list is known to be complete.
func workerPorts(ctx context.Context, env *ctl.Env, s ctl.ClusterStatus) (ports []port) {
	list, err := leaderWorkers(ctx, env, s)
	if err != nil {
		return []port{undiscovered("worker", "", "cannot list the workers: "+ctl.FirstLine(ctl.Reason(err)))}
	}
	if list.State != adminapi.StateAlive {
		ports = append(ports, undiscovered("worker", "", "the leader changed, so the list may be incomplete"))
	}
	for _, w := range list.Workers {
		if w.State != "DEAD" {
			address := config.Address{Host: w.Host, Port: w.Port}.String()
			ports = append(ports, workerRPC.at(w.ID, address), workerWeb.at(w.ID, w.WebURL))
		}
	}
	return ports
}

func leaderWorkers(ctx context.Context, env *ctl.Env, s ctl.ClusterStatus) (list adminapi.WorkersResponse, err error) {
	leader, err := env.FindLeader(ctx, s)
	if err != nil {
		return list, err
	}
	err = env.Client.Get(ctx, leader.Endpoint, "/v1/workers", &list)
	return list, err
}

// checkAll tries the ports that have no result yet. The timeout applies to each.
func checkAll(ctx context.Context, ports []port, timeout time.Duration) checkResult {
	var g errgroup.Group
	g.SetLimit(parallelChecks)
	for i := range ports {
		if p := &ports[i]; p.Result == "" {
			g.Go(func() error {
				ctx, cancel := context.WithTimeout(ctx, timeout)
				defer cancel()
				p.Result, p.Detail = p.service.check(ctx, p.Address)
				if p.Result == open {
					p.Fix = p.service.fix
				}
				return nil
			})
		}
	}
	_ = g.Wait() // failures are results
	count, processes := map[string]int{}, map[string]int{}
	for _, p := range ports {
		count[p.Result]++
		if p.Service == "rpc" { // each process has one
			processes[p.Role]++
		}
	}
	return checkResult{
		Secure:    count[closed] == len(ports),
		Open:      count[open],
		Closed:    count[closed],
		Unchecked: count[unchecked],
		Masters:   processes["master"],
		Workers:   processes["worker"],
		Ports:     ports,
	}
}

func (r checkResult) table(t *ctl.Table) {
	t.Row("ROLE", "SERVICE", "ADDRESS", "RESULT", "DETAIL", "CLOSE WITH")
	omitted := 0
	for _, p := range r.Ports {
		if p.Role == "worker" && p.Result == closed && len(r.Ports) > maxTableRows {
			omitted++
			continue
		}
		address := p.Address
		if address == "" {
			address = p.Owner
		}
		t.Row(p.Role, p.Service, address, p.Result, p.Detail, p.Fix)
	}
	covered := ctl.Count(r.Masters, "master") + " and " + ctl.Count(r.Workers, "worker")
	if r.Workers == 0 {
		covered += "; repeat the check once workers are registered"
	}
	t.Notef("covered %s", covered)
	totals := fmt.Sprintf("%d closed, %d open, %d unchecked", r.Closed, r.Open, r.Unchecked)
	if omitted > 0 {
		totals += "; -o json also lists the closed ports of workers"
	}
	t.Linef("%s", totals)
}
