package realspark

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sort"
	"strings"
	"sync/atomic"
)

// Every process has its own loopback address, so all clusters use Spark's default ports. These lie below the ephemeral
// port range of Linux.
const (
	masterPort    = 7077
	masterWebUI   = 8080
	masterREST    = 6066
	workerPort    = 7078
	workerWebUI   = 8081
	zooKeeperPort = 2181
	maxMasters    = 9
	firstWorker   = 10  // last address byte of the first worker
	firstApp      = 120 // last address byte of the first client-mode driver
	firstClient   = 180 // last address byte of the first submission client
	harnessHost   = 250 // last address byte of the test process
	logTailLines  = 40
)

// Options configure a cluster.
type Options struct {
	Kind    MasterKind
	Masters int // default: 3, or 1 for KindSpark
	// Spark is the release of a KindSpark master, and the default for workers and applications.
	Spark Spark
	// Workers is the default kind of worker. The zero value means Spark's worker.
	Workers WorkerKind
	// Conf holds spark.* settings of the masters.
	Conf map[string]string
	// MasterArgs are additional flags for "raftmaster server".
	MasterArgs []string
	// RaftctlEnv holds additional environment variables for Raftctl, as NAME=value.
	RaftctlEnv []string
	// ReadToken, if set, is presented when the pages and the API of a master are read.
	ReadToken string
	// MasterEnv holds additional environment variables for a KindSpark master.
	MasterEnv map[string]string
	// ZooKeeper makes KindSpark masters store their state in a ZooKeeper server instead of the file system.
	ZooKeeper bool
	// ParentDir is the directory in which the cluster's directory is created. The default is os.TempDir().
	ParentDir string
	// Subnet replaces the loopback /24, for example "10.99.1."; the caller has set
	// up its addresses and owns it.
	Subnet string
	// MasterPrefix returns a command prefix for a master, for example "ip netns exec NAME". The prefix must exec the
	// master.
	MasterPrefix func(index int) []string
	// Programs and JavaHome, if set, replace the results of the functions Binaries and JavaHome.
	Programs Programs
	JavaHome string
	// StandbysProbe tolerates the error that a JVM logs when a standby probes it. A standby that has had no message
	// from it tries the form of each Scala version in turn.
	StandbysProbe bool
	// NoLogTails omits the tails of the logs after a failure, for a cluster that starts hundreds of processes.
	NoLogTails bool
	// PipedLogs gives every process a LogPipe.
	PipedLogs bool
}

// Cluster is a set of masters, workers and applications on one loopback /24.
type Cluster struct {
	tb       TB
	opts     Options
	dir      string
	subnet   string // "127.a.b."
	mark     string // value of markEnv in all its processes
	masters  []*Master
	workers  []*Worker
	apps     []*App
	drivers  int // submitted so far
	controls []*Control
	procs    []*Process
	release  func() // unlocks the subnet
	closed   bool

	zooKeeper *Process // nil until a master needs it
	security  string   // the directory of SecurityInit, or ""
}

var clusterCount atomic.Int64

// NewCluster prepares a cluster; it starts nothing yet. Close runs as a cleanup
// of tb.
func NewCluster(tb TB, opts Options) *Cluster {
	tb.Helper()
	if opts.Masters == 0 {
		opts.Masters = 3
		if opts.Kind == KindSpark {
			opts.Masters = 1 // a standby would need ZooKeeper
		}
	}
	if opts.Masters > maxMasters || opts.Kind == KindSpark && opts.Masters != 1 && !opts.ZooKeeper {
		tb.Fatalf("a cluster of %d masters of kind %s is not supported", opts.Masters, opts.Kind)
	}
	c := &Cluster{tb: tb, opts: opts}
	var err error
	if opts.Subnet != "" {
		c.subnet = opts.Subnet
		c.release = func() {}
	} else {
		c.subnet, c.release, err = takeSubnet()
		if err != nil {
			tb.Fatalf("loopback subnet: %v", err)
		}
	}
	tb.Cleanup(c.Close)
	// Spark splits jar paths at commas.
	name := strings.NewReplacer("/", "-", " ", "-", ",", "-").Replace(tb.Name())
	c.dir, err = os.MkdirTemp(opts.ParentDir, "realspark-"+name+"-")
	if err != nil {
		tb.Fatalf("create cluster directory: %v", err)
	}
	for _, sub := range []string{"conf", "log", "work", "events", "tmp", "data"} {
		if err := os.Mkdir(filepath.Join(c.dir, sub), 0o755); err != nil {
			tb.Fatalf("create cluster directory: %v", err)
		}
	}
	c.mark = fmt.Sprintf("%d-%d-%s", os.Getpid(), clusterCount.Add(1), filepath.Base(c.dir))
	c.masters = c.NewMasters("master", opts.Kind, 1, opts.Masters)
	return c
}

// NewMasters prepares count masters that belong together, at consecutive addresses from the last byte first. They may
// share their addresses with other masters that do not run at the same time. Their names start with name.
func (c *Cluster) NewMasters(name string, kind MasterKind, first, count int) []*Master {
	group := make([]*Master, count)
	for i := range group {
		group[i] = &Master{
			Host: c.host(first + i), cluster: c, name: fmt.Sprint(name, i+1), kind: kind, group: group, index: i,
		}
	}
	return group
}

// UseMasters makes the result of NewMasters the masters of the cluster. It neither starts nor stops a process.
func (c *Cluster) UseMasters(masters []*Master) { c.masters = masters }

// takeSubnet reserves a /24 that no other cluster uses, by listening on its last address. That also fails if another
// process has the master port of the wildcard address.
func takeSubnet() (subnet string, release func(), err error) {
	start := os.Getpid() * 7
	for i := range 20_000 {
		n := (start + i) % 20_000
		a, b := 30+n/200, 10+n%200
		subnet := fmt.Sprintf("127.%d.%d.", a, b)
		if ln, err := net.Listen("tcp", subnet+"254:"+fmt.Sprint(masterPort)); err == nil {
			return subnet, func() { _ = ln.Close() }, nil // at the latest, the exit of the process releases it
		}
	}
	return "", nil, fmt.Errorf("no 127.a.b.0/24 with a free port %d", masterPort)
}

func (c *Cluster) host(last int) string { return fmt.Sprintf("%s%d", c.subnet, last) }

// ClientHost returns a distinct client address for each number from 0 to 49.
func (c *Cluster) ClientHost(number int) string { return c.host(firstClient + number) }

// Dir returns the directory that holds the cluster's configuration, logs and data.
func (c *Cluster) Dir() string { return c.dir }

// Masters returns the masters in the order of the cluster's list.
func (c *Cluster) Masters() []*Master { return c.masters }

// Workers returns every worker started so far.
func (c *Cluster) Workers() []*Worker { return c.workers }

// URL is spark://a:p,b:p,c:p of all masters.
func (c *Cluster) URL() string { return URLOf(c.masters...) }

// URLOf is the master URL that lists the given masters in this order.
func URLOf(masters ...*Master) string {
	list := make([]string, len(masters))
	for i, m := range masters {
		list[i] = m.ListedAddress()
	}
	return "spark://" + strings.Join(list, ",")
}

// environment returns the environment of a cluster process. It omits the caller's SPARK_*, HADOOP_* and Java options.
func (c *Cluster) environment(host string, extra map[string]string) ([]string, error) {
	java := c.opts.JavaHome
	if java == "" {
		var err error
		java, err = JavaHome()
		if err != nil {
			return nil, err
		}
	}
	env := map[string]string{
		markEnv:                   c.mark,
		"PATH":                    os.Getenv("PATH"),
		"HOME":                    os.Getenv("HOME"),
		"XDG_STATE_HOME":          filepath.Join(c.dir, "state"), // of raftctl
		"RAFTCTL_CONFIG":          os.DevNull,
		"LANG":                    "C.UTF-8",
		"TMPDIR":                  filepath.Join(c.dir, "tmp"),
		"JAVA_HOME":               java,
		"SPARK_CONF_DIR":          filepath.Join(c.dir, "conf"),
		"SPARK_LOCAL_DIRS":        filepath.Join(c.dir, "tmp"),
		"SPARK_LOCAL_IP":          host,
		"SPARK_LOCAL_HOSTNAME":    host,
		"SPARK_DAEMON_MEMORY":     "256m",
		"PYTHONDONTWRITEBYTECODE": "1",
	}
	if QuickJVMs {
		env["JAVA_TOOL_OPTIONS"] = quickJVMs
	}
	if strings.Contains(host, ":") { // Spark needs these two settings on an IPv6 address.
		env["JAVA_TOOL_OPTIONS"] += " -Djava.net.preferIPv6Addresses=true"
		env["SPARK_PREFER_IPV6"] = "true"
	}
	if old, _ := filepath.Glob(extra["SPARK_HOME"] + "/jars/spark-core_*-3.[0-2].*.jar"); old != nil {
		var err error
		env["JAVA_HOME"], err = java11Home()
		if err != nil {
			return nil, err
		}
	}
	for k, v := range extra {
		env[k] = v
	}
	list := make([]string, 0, len(env))
	for k, v := range env {
		list = append(list, k+"="+v)
	}
	sort.Strings(list)
	return list, nil
}

// lowPriority is the command prefix of workers and applications. Their JVMs share a few cores with the masters and
// would otherwise starve them long enough to cause elections.
var lowPriority = []string{"nice", "-n", "5"}[:3:3]

// start starts a cluster process. Its log file is named after name, with a numeric suffix if needed.
func (c *Cluster) start(name, host string, env map[string]string, args []string) (*Process, error) {
	environ, err := c.environment(host, env)
	if err != nil {
		return nil, err
	}
	log := filepath.Join(c.dir, "log", name+".log")
	for n := 2; ; n++ {
		if _, err := os.Stat(log); isMissing(err) {
			break
		}
		log = filepath.Join(c.dir, "log", fmt.Sprintf("%s.%d.log", name, n))
	}
	p, err := startProcess(processSpec{
		name: name, log: log, dir: c.dir, env: environ, args: args, piped: c.opts.PipedLogs,
	})
	if err != nil {
		return nil, err
	}
	c.procs = append(c.procs, p)
	return p, nil
}

// Close kills every process of the cluster. If the test failed, it prints the log tails and keeps the directory;
// otherwise it removes the directory.
func (c *Cluster) Close() {
	if c.closed {
		return
	}
	c.closed = true
	for _, ctl := range c.controls {
		ctl.close()
	}
	for _, p := range c.procs {
		p.kill()
	}
	reapMarked(c.mark)
	c.release()
	if c.dir == "" {
		return
	}
	c.checkDeserialization()
	if c.tb.Failed() {
		if !c.opts.NoLogTails {
			c.printTails()
		}
		c.tb.Logf("cluster directory kept: %s", c.dir)
		return
	}
	if err := os.RemoveAll(c.dir); err != nil {
		c.tb.Logf("remove cluster directory: %v", err)
	}
}

// deserializationError matches the log line of a JVM that failed to deserialize a message.
var deserializationError = regexp.MustCompile(`.*java\.io\.(InvalidClass|StreamCorrupted|OptionalData)Exception.*`)

// checkDeserialization fails the test if a Spark process failed to deserialize a message. Spark drops such messages, so
// the effect may otherwise appear much later or not at all.
func (c *Cluster) checkDeserialization() {
	for _, path := range c.logs() {
		data, err := os.ReadFile(path)
		if err != nil {
			c.tb.Errorf("%s: %v", path, err)
			continue
		}
		// raftctl migrate finds a master's Scala version by trying both forms of this request.
		found := slices.DeleteFunc(deserializationError.FindAll(data, -1), func(line []byte) bool {
			probe := c.opts.StandbysProbe && bytes.Contains(line, []byte("RpcEndpointVerifier$CheckExistence"))
			return probe || bytes.Contains(line, []byte("DeployMessages$RequestMasterState$"))
		})
		if len(found) > 0 {
			c.tb.Errorf("%s: %d deserialization errors, first: %.300s", path, len(found), found[0])
		}
	}
}

// logs lists the logs of daemons, clients, executors and drivers.
func (c *Cluster) logs() []string {
	logs, err := filepath.Glob(filepath.Join(c.dir, "log", "*.log"))
	if err != nil {
		c.tb.Logf("logs: %v", err)
	}
	for _, pattern := range [][]string{{"work", "*", "*", "*", "stderr"}, {"work", "*", "driver-*", "stderr"}} {
		more, err := filepath.Glob(filepath.Join(append([]string{c.dir}, pattern...)...))
		if err != nil {
			c.tb.Logf("logs of executors and drivers: %v", err)
		}
		logs = append(logs, more...)
	}
	return logs
}

func (c *Cluster) printTails() {
	for _, path := range c.logs() {
		data, err := os.ReadFile(path)
		if err != nil {
			c.tb.Logf("%s: %v", path, err)
			continue
		}
		c.tb.Logf("----- %s, last lines:\n%s", path, lastLines(string(data), logTailLines))
	}
}
