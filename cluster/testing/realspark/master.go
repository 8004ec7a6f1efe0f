package realspark

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"raftmaster/transport/hosts"
	"raftmaster/transport/spark/frame"
)

// MasterKind selects the master implementation.
type MasterKind string

const (
	// KindRaft is "raftmaster server".
	KindRaft MasterKind = "raftmaster"
	// KindSpark is Spark's own master with file system recovery. It exists to
	// check the tests themselves against the original.
	KindSpark MasterKind = "spark"
)

// startTimeout bounds every wait for a process. It is generous because several JVMs may start at once on two cores.
const startTimeout = 2 * time.Minute

// Master is one master of a cluster. It can be restarted after it exits.
type Master struct {
	Host string
	// HostName, if set, replaces Host in the list of masters. The caller makes it resolve.
	HostName string
	// Args are additional flags for the next starts of this master.
	Args []string
	// Conf holds additional spark.* settings for the next starts of this master.
	Conf map[string]string
	// Programs, if set, replaces the cluster's programs for the next starts of this master.
	Programs Programs
	// PortOffset is added to all ports, for masters that share a host.
	PortOffset int

	cluster *Cluster
	name    string
	kind    MasterKind
	group   []*Master // the masters that it forms a cluster with, and itself
	index   int
	proc    *Process // nil before the first start
}

func (m *Master) port(usual int) string { return strconv.Itoa(usual + m.PortOffset) }

// Address is host:port of the cluster port.
func (m *Master) Address() string { return net.JoinHostPort(m.Host, m.port(masterPort)) }

// ListedAddress is the master's entry in the list of masters.
func (m *Master) ListedAddress() string {
	if m.HostName == "" {
		return m.Address()
	}
	return net.JoinHostPort(m.HostName, m.port(masterPort))
}

// RPCAddress returns Address in the form that Spark's RPC layer uses.
func (m *Master) RPCAddress() frame.Address {
	return frame.Address{Host: hosts.Bracketed(m.Host), Port: int32(masterPort + m.PortOffset)}
}

// Index is the master's position in the cluster's list, starting at 0.
func (m *Master) Index() int { return m.index }

// WebURL returns the base URL of the web UI, without a trailing slash.
func (m *Master) WebURL() string {
	scheme := "http://"
	if m.cluster.security != "" {
		scheme = "https://"
	}
	return scheme + net.JoinHostPort(m.Host, m.port(masterWebUI))
}

// Name is master1, master2...
func (m *Master) Name() string { return m.name }

// Process is the running or last process; nil before the first start.
func (m *Master) Process() *Process { return m.proc }

// Running reports whether the process is running.
func (m *Master) Running() bool { return m.proc != nil && m.proc.Running() }

// DataDir returns the data directory, which is kept across restarts.
func (m *Master) DataDir() string { return filepath.Join(m.cluster.dir, "data", m.Name()) }

// Start starts the master and does not wait for it to be ready.
func (m *Master) Start() {
	c := m.cluster
	c.tb.Helper()
	if m.Running() {
		c.tb.Fatalf("%s is already running", m.Name())
	}
	var err error
	switch m.kind {
	case KindRaft:
		err = m.startRaft()
	case KindSpark:
		err = m.startSpark()
	default:
		err = fmt.Errorf("unknown kind of master %q", m.kind)
	}
	if err != nil {
		c.tb.Fatalf("start %s: %v", m.Name(), err)
	}
}

func (m *Master) startRaft() error {
	c := m.cluster
	bin, err := c.programs()
	if err != nil {
		return err
	}
	if m.Programs != (Programs{}) {
		bin = m.Programs
	}
	props := filepath.Join(c.dir, "conf", m.Name()+".conf")
	if err := os.WriteFile(props, []byte(properties(c.opts.Conf)+properties(m.Conf)), 0o644); err != nil {
		return err
	}
	args := append([]string{bin.Raftmaster, "server", "--cluster", URLOf(m.group...), "--host", m.Host,
		"--port", m.port(masterPort), "--webui-port", m.port(masterWebUI), "--rest-port", m.port(masterREST),
		"--data-dir", m.DataDir(), "--properties-file", props}, c.opts.MasterArgs...)
	args = append(args, m.Args...)
	if c.opts.MasterPrefix != nil {
		args = append(c.opts.MasterPrefix(m.index), args...)
	}
	m.proc, err = c.start(m.Name(), m.Host, map[string]string{"GORACE": "halt_on_error=1"}, args)
	return err
}

func (m *Master) startSpark() error {
	c := m.cluster
	opts := map[string]string{
		"spark.deploy.recoveryMode":      "FILESYSTEM",
		"spark.deploy.recoveryDirectory": m.DataDir(),
	}
	if c.opts.ZooKeeper {
		if err := c.startZooKeeper(); err != nil {
			return fmt.Errorf("start ZooKeeper: %w", err)
		}
		opts = map[string]string{
			"spark.deploy.recoveryMode": "ZOOKEEPER", "spark.deploy.zookeeper.url": c.ZooKeeperAddress(),
		}
	}
	maps.Copy(opts, c.opts.Conf)
	maps.Copy(opts, m.Conf)
	env := map[string]string{"SPARK_HOME": c.opts.Spark.Home, "SPARK_MASTER_OPTS": javaOptions(opts)}
	maps.Copy(env, c.opts.MasterEnv)
	var err error
	m.proc, err = c.start(m.Name(), m.Host, env, []string{filepath.Join(c.opts.Spark.Home, "bin", "spark-class"),
		"org.apache.spark.deploy.master.Master", "--host", m.Host,
		"--port", m.port(masterPort), "--webui-port", m.port(masterWebUI)})
	return err
}

// ZooKeeperAddress returns the host:port of the server that Options.ZooKeeper asks for.
func (c *Cluster) ZooKeeperAddress() string {
	return net.JoinHostPort(c.host(1), strconv.Itoa(zooKeeperPort))
}

// startZooKeeper starts a ZooKeeper server from Spark's own jars, with default settings, unless it has been started.
func (c *Cluster) startZooKeeper() error {
	if c.zooKeeper != nil {
		return nil
	}
	java, err := JavaHome()
	if err != nil {
		return err
	}
	conf := filepath.Join(c.dir, "conf", "zoo.cfg")
	text := fmt.Sprintf("tickTime=2000\ndataDir=%s\nclientPort=%d\nclientPortAddress=%s\nadmin.enableServer=false\n",
		filepath.Join(c.dir, "data", "zookeeper"), zooKeeperPort, c.host(1))
	if err := os.WriteFile(conf, []byte(text), 0o644); err != nil {
		return err
	}
	c.zooKeeper, err = c.start("zookeeper", c.host(1), nil, []string{
		filepath.Join(java, "bin", "java"), "-Xmx512m", "-cp", filepath.Join(c.opts.Spark.Home, "jars", "*"),
		"org.apache.zookeeper.server.ZooKeeperServerMain", conf,
	})
	if err != nil {
		return err
	}
	Eventually(c.tb, startTimeout, "ZooKeeper listens", func() error {
		conn, err := net.Dial("tcp", c.ZooKeeperAddress())
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return nil
}

// Kill sends SIGKILL and waits for the master to exit.
func (m *Master) Kill() {
	m.cluster.tb.Helper()
	m.signal(syscall.SIGKILL)
	if _, err := m.proc.Wait(startTimeout); err != nil {
		m.cluster.tb.Fatalf("%v", err)
	}
}

// Stop sends SIGTERM and returns the exit code.
func (m *Master) Stop() int {
	m.cluster.tb.Helper()
	m.signal(syscall.SIGTERM)
	code, err := m.proc.Wait(startTimeout)
	if err != nil {
		m.cluster.tb.Fatalf("after SIGTERM: %v", err)
	}
	return code
}

// Pause sends SIGSTOP.
func (m *Master) Pause() { m.cluster.tb.Helper(); m.signal(syscall.SIGSTOP) }

// Resume sends SIGCONT.
func (m *Master) Resume() { m.cluster.tb.Helper(); m.signal(syscall.SIGCONT) }

func (m *Master) signal(sig syscall.Signal) {
	m.cluster.tb.Helper()
	if m.proc == nil {
		m.cluster.tb.Fatalf("%s was never started", m.Name())
	}
	if err := m.proc.Signal(sig); err != nil {
		m.cluster.tb.Fatalf("signal %v: %v", sig, err)
	}
}

// leads returns nil if the master reports itself as leader. It may be called from any goroutine.
func (m *Master) leads() error {
	if m.kind == KindRaft {
		return m.GetOK("/leader")
	}
	state, err := m.JSON()
	if err != nil {
		return err
	}
	if state.Status != "ALIVE" {
		return fmt.Errorf("%s is %s", m.Name(), state.Status)
	}
	return nil
}

// StartMasters starts every master and waits for the leader.
func (c *Cluster) StartMasters() *Master {
	c.tb.Helper()
	for _, m := range c.masters {
		m.Start()
	}
	return c.WaitLeader()
}

// Leaders returns the masters that currently report themselves as leader. It omits paused masters.
func (c *Cluster) Leaders() []*Master {
	var leaders []*Master
	for _, m := range c.masters {
		if m.Running() && m.leads() == nil {
			leaders = append(leaders, m)
		}
	}
	return leaders
}

// WaitLeader waits until exactly one master other than the given ones leads.
func (c *Cluster) WaitLeader(except ...*Master) *Master {
	c.tb.Helper()
	var leader *Master
	Eventually(c.tb, startTimeout, "a leader among the masters", func() error {
		var err error
		leader, err = c.findLeader(except)
		return err
	})
	return leader
}

func (c *Cluster) findLeader(except []*Master) (*Master, error) {
	var found []*Master
	var reasons []error
	for _, m := range c.masters {
		if !m.Running() || slices.Contains(except, m) {
			continue
		}
		if err := m.leads(); err != nil {
			reasons = append(reasons, err)
			continue
		}
		found = append(found, m)
	}
	switch len(found) {
	case 0:
		return nil, fmt.Errorf("no leader: %w", errors.Join(reasons...))
	case 1:
		return found[0], nil
	}
	return nil, fmt.Errorf("%d masters report themselves as leader", len(found))
}

// Standbys returns the running masters other than the leader.
func (c *Cluster) Standbys(leader *Master) []*Master {
	var others []*Master
	for _, m := range c.masters {
		if m != leader && m.Running() {
			others = append(others, m)
		}
	}
	return others
}

func properties(conf map[string]string) string {
	var b strings.Builder
	for _, k := range sortedKeys(conf) {
		fmt.Fprintf(&b, "%s %s\n", k, conf[k])
	}
	return b.String()
}

func javaOptions(conf map[string]string) string {
	var opts []string
	for _, k := range sortedKeys(conf) {
		opts = append(opts, "-D"+k+"="+conf[k])
	}
	return strings.Join(opts, " ")
}

func sortedKeys(m map[string]string) []string {
	return slices.Sorted(maps.Keys(m))
}
