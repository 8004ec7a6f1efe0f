package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/client/submit"
	"raftmaster/cluster/disk"
	"raftmaster/cluster/master/node"
	"raftmaster/cluster/testing/netns"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/transport/adminapi"
)

const (
	workerCores  = 1000
	sparkRelease = "3.5.9"
	adminToken   = "token-of-the-chaos-test"
	// adminTimeout limits one request to the admin API.
	adminTimeout = 5 * time.Second
	// appTimeout is spark.raftmaster.app.timeout.
	appTimeout = 120 * time.Second

	keyWorkerTimeout = "spark.worker.timeout"
	keyAutoReplace   = "spark.raftmaster.autoReplace"
)

// javaStandIn records the start of a driver, runs for a while and exits. As an executor it only
// waits. %s is the file of records.
const javaStandIn = `#!/bin/sh
[ -z "$IS_EXECUTOR" ] || exec sleep 86400
[ -n "$JOB_NAME" ] || exit 0
echo "$JOB_NAME $PWD" >>'%s'
sleep "$JOB_SECONDS"
exit "$JOB_STATUS"
`

// Options configure a Cluster.
type Options struct {
	Masters  int
	Programs realspark.Programs

	capabilities capabilities
	// byName lists the masters by name, and gives them two name servers.
	byName bool
	// defaultTimeouts leaves spark.worker.timeout as it is.
	defaultTimeouts bool
	noWorkers       bool
	// forward starts the masters with --forward.
	forward bool
}

// Cluster is a running cluster of master processes and two workers that need neither Spark nor Java. After a failure,
// its directory with all logs is kept.
type Cluster struct {
	*realspark.Cluster

	t       testing.TB
	opts    Options
	network *netns.Network // nil on loopback
	volumes []*volume      // by the index of the master; nil without canMount
	api     *adminapi.Client
	jar     string
	// operator submits outside the load's history.
	operator submit.Client

	conditions      conditions
	firstNameServer *nameServer // nil unless the masters are listed by name
}

// NewCluster starts a cluster and waits until its workers are registered.
func NewCluster(t testing.TB, opts Options) *Cluster {
	t.Helper()
	c := &Cluster{t: t, opts: opts, api: &adminapi.Client{Token: adminToken, Timeout: adminTimeout}}
	home := t.TempDir() // of both Spark and Java
	cluster := realspark.Options{
		Kind: realspark.KindRaft, Masters: opts.Masters, Workers: realspark.WorkerRaft, Programs: opts.Programs,
		Spark: realspark.Spark{Home: home}, JavaHome: home, NoLogTails: true, PipedLogs: true,
		MasterArgs: []string{"--enable-drills", "--token-file", filepath.Join(home, "token")},
		// A driver must stay known, and a worker must outlast every fault even on an overloaded machine.
		Conf: map[string]string{
			"spark.deploy.retainedDrivers": "1000000", keyWorkerTimeout: "1800",
			"spark.raftmaster.app.timeout": fmt.Sprintf("%.0fs", appTimeout.Seconds()),
		},
	}
	workerConf := map[string]string{"spark.worker.maxRegistrationRetries": "1000", keyWorkerTimeout: shortWorkerTimeout}
	if opts.forward {
		cluster.MasterArgs = append(cluster.MasterArgs, "--forward")
	}
	if opts.defaultTimeouts {
		delete(workerConf, keyWorkerTimeout)
		delete(cluster.Conf, keyWorkerTimeout)
	}
	if opts.capabilities&(canFilter|canThrottle|canDelayPackets) != 0 {
		c.startNetwork()
		cluster.Subnet = c.network.Subnet
		cluster.MasterPrefix = c.network.Prefix
	}
	if opts.byName {
		resolver := filepath.Join(home, "resolv.conf")
		c.writeFile(resolver, c.startNameServers())
		cluster.MasterPrefix = func(i int) []string { return withResolver(c.network.Prefix(i), resolver) }
	}
	c.Cluster = realspark.NewCluster(t, cluster)
	c.jar = filepath.Join(home, "job.jar")
	c.writeFile(c.jar, "jar")
	c.writeFile(c.startsFile(), "")
	c.writeFile(filepath.Join(home, "token"), adminToken)
	c.writeFile(filepath.Join(home, "jars", "spark-core_2.12-"+sparkRelease+".jar"), "")
	c.writeFile(filepath.Join(home, "bin", "load-spark-env.sh"), "export SPARK_SCALA_VERSION=2.12\n")
	c.writeFile(filepath.Join(home, "bin", "java"), fmt.Sprintf(javaStandIn, c.startsFile()))
	for _, m := range c.Masters() {
		c.api.Endpoints = append(c.api.Endpoints, m.WebURL())
		m.Conf = map[string]string{keyAutoReplace: "true"} // for each master, so that a fault can take it away
		if opts.byName {
			m.HostName = hostName(m.Host)
		}
		if opts.capabilities.has(canMount) {
			v, err := newVolume(m.DataDir())
			c.must(err)
			c.volumes = append(c.volumes, v)
			t.Cleanup(func() { c.unmount(m) })
		}
	}
	c.startOperator()
	c.StartMasters()
	if opts.noWorkers {
		return c
	}
	c.StartWorkers(2, realspark.WorkerOptions{
		Cores: workerCores, Memory: "1000g", Conf: workerConf,
	})
	return c
}

func (c *Cluster) startOperator() {
	var addresses []string
	for _, m := range c.Masters() {
		addresses = append(addresses, m.RESTAddress())
	}
	var err error
	c.operator, err = submit.NewREST(clientConfig(addresses...))
	c.must(err)
	c.t.Cleanup(c.operator.Close)
}

func (c *Cluster) startNetwork() {
	create := netns.New
	if c.opts.capabilities.has(canDelayPackets) {
		create = netns.NewDelayed
	}
	var err error
	c.network, err = create(c.opts.Masters)
	c.must(err)
	c.t.Cleanup(func() { c.must(c.network.Remove()) })
}

// startNameServers starts the masters' two name servers, on addresses of the bridge that no worker has. It returns the
// text of their resolv.conf.
func (c *Cluster) startNameServers() string {
	addresses := []string{c.network.Subnet + "120", c.network.Subnet + "250"}
	for i, ip := range addresses {
		server, err := startNameServer(ip)
		c.must(err)
		c.t.Cleanup(func() { c.must(server.conn.Close()) })
		if i == 0 {
			c.firstNameServer = server
		}
	}
	return resolverSettings(addresses...)
}

func (c *Cluster) must(err error) {
	c.t.Helper()
	require.NoError(c.t, err)
}

func (c *Cluster) writeFile(path, text string) {
	c.t.Helper()
	// A concurrent fork would inherit the open file, and executing it would then fail with ETXTBSY.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	c.must(os.MkdirAll(filepath.Dir(path), 0o755))
	c.must(os.WriteFile(path, []byte(text), 0o700))
}

// unmount removes a master's file system. After a failure it keeps a copy.
func (c *Cluster) unmount(m *realspark.Master) {
	if m.Running() {
		m.Kill()
	}
	if c.t.Failed() {
		c.must(os.RemoveAll(filepath.Join(m.DataDir(), fillerName)))
		if err := os.CopyFS(m.DataDir()+".copy", os.DirFS(m.DataDir())); err != nil {
			c.t.Logf("keep the data of %s: %v", m.Name(), err)
		}
	}
	c.must(c.volumes[m.Index()].close())
}

// wipe empties the data directory of a stopped master. The directory itself may be a mount point.
func (c *Cluster) wipe(m *realspark.Master) {
	entries, err := os.ReadDir(m.DataDir())
	c.must(err)
	for _, e := range entries {
		c.remove(m, e.Name())
	}
}

// remove deletes a file or directory of a master, so that a power loss does not bring it back.
func (c *Cluster) remove(m *realspark.Master, name string) {
	c.must(os.RemoveAll(filepath.Join(m.DataDir(), name)))
	c.must(disk.SyncDir(m.DataDir()))
}

func (c *Cluster) startsFile() string { return filepath.Join(c.Dir(), "starts") }

// starts returns the working directories in which each job has been started.
func (c *Cluster) starts() map[string][]string {
	data, err := os.ReadFile(c.startsFile())
	c.must(err)
	starts := map[string][]string{}
	for line := range strings.Lines(string(data)) {
		if name, dir, ok := strings.Cut(strings.TrimSpace(line), " "); ok {
			starts[name] = append(starts[name], dir)
		}
	}
	return starts
}

// Health runs "raftctl health". It reports whether the exit code was 0, and the lowest tolerance shown.
//
// A dead name server raises an alarm, but the tolerance beside it must still be true. So if that alarm is the only
// problem, the cluster counts as healthy.
func (c *Cluster) Health() (tolerance int, healthy bool) {
	var result healthResult
	code, err := c.Raftctl(&result, "health")
	excused := c.conditions.dns == dnsDead && err == nil && result.healthyButForNames()
	if code != 0 && !excused {
		return 0, false
	}
	c.must(err)
	lowest := slices.MinFunc(result.Masters, func(a, b adminapi.Health) int { return a.Tolerance - b.Tolerance })
	return lowest.Tolerance, true
}

// healthResult is the output of "raftctl health".
type healthResult struct {
	Masters []adminapi.Health
	Errors  []any
	Problem string
}

func (r healthResult) healthyButForNames() bool {
	otherAlarm := func(a adminapi.Alarm) bool { return !a.Advisory() && a.Code != string(node.AlarmNameUnresolved) }
	for _, m := range r.Masters {
		if !m.Ready || m.Tolerance < (m.Voters-1)/2 || slices.ContainsFunc(m.Alarms, otherAlarm) {
			return false
		}
	}
	return len(r.Masters) > 0 && len(r.Errors) == 0 && r.Problem == ""
}

// leader returns the first master that reports itself as the serving leader, without waiting for paused ones.
func (c *Cluster) leader() (*realspark.Master, adminapi.Status, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
	defer cancel()
	type response struct {
		master *realspark.Master
		status adminapi.Status
		err    error
	}
	responses := make(chan response, len(c.Masters()))
	for _, m := range c.Masters() {
		go func() {
			status, err := c.api.Status(ctx, m.WebURL())
			responses <- response{m, status, err}
		}()
	}
	errs := []error{adminapi.ErrNoLeader}
	for range c.Masters() {
		r := <-responses
		if r.err == nil && r.status.Serving() {
			return r.master, r.status, nil
		}
		errs = append(errs, r.err)
	}
	return nil, adminapi.Status{}, errors.Join(errs...)
}

func (c *Cluster) post(m *realspark.Master, path string, request any) error {
	return c.api.Post(c.t.Context(), m.WebURL(), path, request, new([]byte))
}

// describe returns each master's view of itself, for the report of a failure.
func (c *Cluster) describe() string {
	var b strings.Builder
	for i, r := range c.api.Statuses(c.t.Context()) {
		fmt.Fprintf(&b, "%s (%s): ", c.Masters()[i].Name(), filepath.Base(c.Masters()[i].Process().LogPath))
		if s := r.Value; r.Err == nil {
			fmt.Fprintf(&b, "%s %s, term %d, last %d, commit %d, applied %d, snapshot %d, %s, alarms %v\n",
				s.State, s.Role, s.Term, s.LastLogIndex, s.CommitIndex, s.AppliedIndex, s.SnapshotIndex,
				s.Quorum.Text(), s.Alarms)
		} else {
			fmt.Fprintln(&b, r.Err)
		}
	}
	return b.String()
}
