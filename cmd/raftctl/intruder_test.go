package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
)

// confidential appears in the command and the output of the cluster's own drivers.
const confidential = "QuarterlyFigures"

// An intruder on the cluster's own machine tries every protocol and route on every port that a process listens on.
func TestIntruderAchievesNothing(t *testing.T) {
	t.Parallel()
	capability.NeedTime(t)
	program := filepath.Join(t.TempDir(), "raftmaster")
	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", program, "../raftmaster")
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)

	t.Run("security init", func(t *testing.T) {
		t.Parallel()
		c := newProcessCluster(t, program, 3)
		dir := t.TempDir()
		at(t).run("security init --hosts", c.masterList(), "--workers", c.workerHost, "--dir", dir,
			"--webui-port", fmt.Sprint(harness.WebPort)).ok()
		secrets := regexp.MustCompile(`[0-9a-f]{64}`).FindAllString(readFile(t, dir+"/authority/shared.conf")+
			readFile(t, dir+"/masters/"+c.hosts[0]+"/tokens")+readFile(t, dir+"/authority/worker.token"), -1)
		// The job prints them all, although the masters know only some and the worker others.
		require.NoError(t, os.WriteFile(c.sparkHome+"/printed", []byte(strings.Join(secrets, "\n")+"\n"), 0o600))
		// Each machine has only its own directory, at another path.
		deliver := func(name string) string {
			path := filepath.Join(t.TempDir(), "delivered")
			require.NoError(t, os.Rename(filepath.Join(dir, name), path))
			return path
		}
		workerDir := deliver("workers/" + c.workerHost)
		c.env = sourceEnv(t, deliver("raftctl")+"/env")
		c.start(func(host string) string { return deliver("masters/"+host) + "/spark-defaults.conf" },
			workerDir+"/raftmaster.conf")
		c.expectCheck(ctl.ExitOK, "11 closed, 0 open, 0 unchecked")
		c.run("logs --stdout", c.driverID).ok("output of " + confidential)
		c.with("--token-file", dir+"/authority/read.token").run("logs --stdout", c.driverID).
			ok(confidential, strings.Repeat("*", len(secrets[0]))).lacks(secrets...)

		// A job can read its worker's key, which must not be enough either.
		stolen, err := tls.LoadX509KeyPair(workerDir+"/web.pem", workerDir+"/web.key")
		require.NoError(t, err)
		loot := c.expectNoChange(stolen)
		for _, text := range append(secrets, confidential, c.driverID, c.sparkHome) {
			for request, response := range loot {
				assert.NotContains(t, response, text, "%s disclosed %s", request, text)
			}
		}
	})

	t.Run("only spark.authenticate", func(t *testing.T) {
		t.Parallel()
		const secret = "4f0e6a1c9b7d2e8f4f0e6a1c9b7d2e8f"
		c := newProcessCluster(t, program, 3)
		file := writeFile(t, "spark.conf", "spark.authenticate true\nspark.authenticate.secret "+secret)
		c.env["RAFTCTL_PROPERTIES_FILE"] = file
		c.start(func(string) string { return file }, file)
		c.expectCheck(ctl.ExitUnhealthy, "10 closed, 4 open, 0 unchecked") // pages can be read
		for request, response := range c.expectNoChange(tls.Certificate{}) {
			assert.NotContains(t, response, secret, "%s disclosed the secret", request)
		}
	})

	// The same requests succeed without security, so the other cases do not pass for lack of valid requests.
	t.Run("unsecured", func(t *testing.T) {
		t.Parallel()
		c := newProcessCluster(t, program, 1)
		file := writeFile(t, "spark.conf", "")
		c.start(func(string) string { return file }, file)
		c.expectCheck(ctl.ExitUnhealthy, "0 closed, 6 open, 0 unchecked", "6 ports open",
			fmt.Sprintf("master rpc %s open accepts requests spark.authenticate=true", c.masterList()),
			fmt.Sprintf("master raft %s open", c.masterList()),
			fmt.Sprintf("master web http://%s:%d open", c.hosts[0], harness.WebPort),
			fmt.Sprintf("master rest http://%s:%d open", c.hosts[0], harness.RESTPort),
			fmt.Sprintf("worker web http://%s:%d open", c.workerHost, harness.WebPort), "worker rpc "+c.workerHost)
		before := c.state()
		loot := strings.Join(slices.Collect(maps.Values(c.intrude(tls.Certificate{}))), "\n")
		for _, text := range []string{"output of " + confidential, c.driverID, c.sparkHome, "SubmitDriverResponse",
			"CreateSubmissionResponse", "accepted as a master"} {
			assert.Contains(t, loot, text, "no response contains %q", text)
		}
		eventually.True(t, "a change", func() bool { return !slices.Equal(before, c.state()) })
	})
}

// processCluster is a cluster of raftmaster processes with one worker, whose Java is a shell script.
type processCluster struct {
	shell
	program, sparkHome string
	hosts              []string
	workerHost         string
	pids               []int
	driverID, workerID string
}

func newProcessCluster(t *testing.T, program string, masters int) *processCluster {
	c := &processCluster{shell: at(t), program: program, sparkHome: t.TempDir(), workerHost: harness.NewHost(t)}
	var endpoints []string
	for i := range masters {
		c.hosts = append(c.hosts, harness.NewHost(t))
		endpoints = append(endpoints, fmt.Sprint(c.hosts[i], ":", harness.WebPort))
	}
	c.env = map[string]string{"RAFTCTL_ENDPOINTS": strings.Join(endpoints, ",")}
	for name, content := range map[string]string{
		"jars/spark-core_2.13-4.3.0.jar": "", "job.jar": "", "launches": "", "bin/load-spark-env.sh": "",
		"printed": "",
		"bin/java": "#!/bin/sh\n[ \"$1\" = -version ] && exit\necho output of " + confidential +
			"\ncat \"$JAVA_HOME/printed\"\necho $$ >> \"$JAVA_HOME/launches\"\nexec sleep 600\n",
	} {
		path := filepath.Join(c.sparkHome, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(content), 0o700))
	}
	return c
}

func (c *processCluster) masterList() string {
	var addresses []string
	for _, h := range c.hosts {
		addresses = append(addresses, fmt.Sprint(h, ":", harness.ClusterPort))
	}
	return strings.Join(addresses, ",")
}

// start starts the processes with the given properties files, and then a driver.
func (c *processCluster) start(masterFile func(host string) string, workerFile string) {
	for _, host := range c.hosts {
		c.spawn(host, "server", "--properties-file", masterFile(host), "--cluster", c.masterList(),
			"--port", fmt.Sprint(harness.ClusterPort), "--rest-port", fmt.Sprint(harness.RESTPort),
			"--data-dir", c.t.TempDir(), "--failover-timeout", "5s", "--enable-drills")
	}
	c.await("health", ctl.ExitOK)
	c.spawn(c.workerHost, "worker", "--properties-file", workerFile, "--cores", "8", "--memory", "8g", c.masterList())
	c.await("workers", ctl.ExitOK, " ALIVE ")
	c.runDriver(1)
	c.driverID = decode[adminapi.DriversResponse](c.run("drivers -o json")).Drivers[0].ID
	c.workerID = decode[adminapi.WorkersResponse](c.run("workers -o json")).Workers[0].ID
}

func (c *processCluster) spawn(host string, args ...string) {
	_, log := harness.NewLogger(c.t, args[0]+" at "+host)
	cmd := exec.CommandContext(c.t.Context(), c.program,
		append(args, "--host", host, "--webui-port", fmt.Sprint(harness.WebPort))...)
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "SPARK_HOME=" + c.sparkHome, "JAVA_HOME=" + c.sparkHome, "SPARK_LOCAL_IP=" + host,
		"SPARK_LOCAL_DIRS=" + c.t.TempDir(), "SPARK_MASTER_OPTS=-Dspark.decommission.enabled=true",
	}
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = log, log, eventually.Timeout
	if args[0] == "worker" { // let it stop its drivers
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	}
	require.NoError(c.t, cmd.Start())
	c.t.Cleanup(func() { _ = cmd.Wait() }) // it was signaled
	c.pids = append(c.pids, cmd.Process.Pid)
}

// runDriver submits a driver and waits until the worker has started n processes in all.
func (c *processCluster) runDriver(n int) {
	c.run("submit --gateway rpc --spark-version 4.3.0 --leader-timeout 60s --driver-memory 64m --class",
		confidential, "file:"+c.sparkHome+"/job.jar").ok()
	eventually.True(c.t, "the driver", func() bool {
		return len(c.launches()) >= n && strings.Count(c.run("drivers").stdout, " RUNNING ") >= n
	})
}

func (c *processCluster) launches() []string {
	return strings.Fields(readFile(c.t, c.sparkHome+"/launches"))
}

// state describes the replicated tables, the members and the processes. It omits the digest, which an election changes.
func (c *processCluster) state() (lines []string) {
	workers := decode[adminapi.WorkersResponse](c.run("workers -o json"))
	for _, w := range workers.Workers {
		lines = append(lines, fmt.Sprint("worker ", w.ID, w.State, w.WebURL, workers.DrainedHosts))
	}
	for _, a := range decode[adminapi.AppsResponse](c.run("apps -o json")).Apps {
		lines = append(lines, "application "+a.ID)
	}
	for _, d := range decode[adminapi.DriversResponse](c.run("drivers -o json")).Drivers {
		lines = append(lines, "driver "+d.ID+" "+d.State)
	}
	for _, p := range decode[adminapi.PeersResponse](c.run("peers list -o json")).Peers {
		lines = append(lines, fmt.Sprint("master ", p.NodeID, p.Address, p.Voter))
	}
	pids := c.launches()
	for _, pid := range c.pids {
		pids = append(pids, fmt.Sprint(pid))
	}
	for _, pid := range pids {
		_, err := os.Stat("/proc/" + pid + "/exe")
		lines = append(lines, fmt.Sprint("process ", pid, " ", err))
	}
	slices.Sort(lines)
	return lines
}

// listening returns the addresses of all TCP sockets on which the processes listen.
func (c *processCluster) listening() (addresses []string) {
	fs, err := procfs.NewDefaultFS()
	require.NoError(c.t, err)
	var own []string
	for _, pid := range c.pids {
		p, err := fs.Proc(pid)
		require.NoError(c.t, err)
		targets, err := p.FileDescriptorTargets()
		require.NoError(c.t, err)
		own = append(own, targets...)
	}
	v4, err := fs.NetTCP() //nolint:staticcheck // netlink would be another dependency
	require.NoError(c.t, err)
	v6, _ := fs.NetTCP6() //nolint:staticcheck // as above; the kernel may lack IPv6
	const stateListen = 10
	for _, s := range append(v4, v6...) {
		if s.St == stateListen && slices.Contains(own, fmt.Sprintf("socket:[%d]", s.Inode)) {
			addresses = append(addresses, net.JoinHostPort(s.LocalAddr.String(), fmt.Sprint(s.LocalPort)))
		}
	}
	return ctl.Distinct(addresses)
}

// expectCheck checks the output of "security check", that it misses no port, and that it leaves the cluster healthy.
func (c *processCluster) expectCheck(code ctl.ExitCode, texts ...string) {
	c.await("security check", code, slices.Concat(texts, c.listening())...)
	c.await("health", ctl.ExitOK)
	c.run("status").lacks("authentication failed")
}

// expectNoChange lets the intruder try, and returns its responses.
func (c *processCluster) expectNoChange(cert tls.Certificate) map[string]string {
	before := c.state()
	loot := c.intrude(cert)
	// The second driver passes through the leader and the worker after all messages of the intruder.
	c.runDriver(2)
	after := c.state()
	kept := slices.DeleteFunc(slices.Clone(after), func(line string) bool { return !slices.Contains(before, line) })
	diff := cmp.Diff(before, after)
	assert.Len(c.t, kept, len(before), "the state has changed:\n%s", diff)
	assert.Len(c.t, after, len(before)+2, "want only one more driver and its process:\n%s", diff)
	c.run("events").lacks("operator")
	return loot
}

// intruder records the responses of one port by request.
type intruder struct {
	*processCluster
	address string
	cert    tls.Certificate
	loot    map[string]string
}

// intrude tries every protocol on every port, with and without TLS, and returns the responses by request. Requests that
// can only read come first.
func (c *processCluster) intrude(cert tls.Certificate) map[string]string {
	var intruders []intruder
	for _, address := range c.listening() {
		intruders = append(intruders, intruder{c, address, cert, map[string]string{}})
	}
	routes, messages := httpRoutes(c.t), c.sparkMessages()
	for _, try := range []func(intruder){
		func(in intruder) { in.tryHTTP(routes, false) }, intruder.tryRaft,
		func(in intruder) { in.trySpark(messages) }, func(in intruder) { in.tryHTTP(routes, true) },
	} {
		var wg sync.WaitGroup
		for _, in := range intruders {
			wg.Go(func() { try(in) })
		}
		wg.Wait()
	}
	loot := map[string]string{}
	for _, in := range intruders {
		maps.Copy(loot, in.loot)
	}
	return loot
}

func (in intruder) record(response string, request ...any) {
	in.loot[fmt.Sprint(in.address, " ", request)] += response
}

func (in intruder) tlsConfig() *tls.Config {
	return &tls.Config{
		InsecureSkipVerify:   true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &in.cert, nil },
	}
}

// httpRoutes collects the paths in the source of the HTTP handlers, so that a new route is tried too.
func httpRoutes(t *testing.T) []string {
	routes := []string{"/app/kill/", "/driver/kill/", "/proxy/ID/", "/metrics/master/json/", "/metrics/../json/",
		"/metrics/applications/json/", "/v1/debug/log", "/v1/drill/exit", "/v1/submissions/create",
		"/v1/submissions/status/ID", "/v1/submissions/kill/ID", "/v1/submissions/killall", "/v1/submissions/clear"}
	files, err := filepath.Glob("../../transport/web/*ui/*.go")
	require.NoError(t, err)
	for _, file := range slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
		for _, m := range regexp.MustCompile(`"(/[\w/-]*)"`).FindAllStringSubmatch(readFile(t, file), -1) {
			routes = append(routes, m[1])
		}
	}
	require.Contains(t, routes, "/v1/kill")
	require.Contains(t, routes, "/logPage")
	return ctl.Distinct(routes)
}

func (in intruder) tryHTTP(routes []string, post bool) {
	transport := &http.Transport{TLSClientConfig: in.tlsConfig()}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport, Timeout: eventually.Timeout}
	query := fmt.Sprintf("?id=%s&driverId=%[1]s&logType=stdout&terminate=true&host=%s", in.driverID, in.workerHost)
	for _, page := range in.loot {
		if m := regexp.MustCompile(`name="csrfToken" value="([^"]+)"`).FindStringSubmatch(page); m != nil {
			query += "&csrfToken=" + m[1]
			break
		}
	}
	method, bodies := http.MethodGet, []string{""}
	if post {
		method, bodies = http.MethodPost, []string{
			`{"action":"CreateSubmissionRequest","clientSparkVersion":"4.3.0","mainClass":"Intruder","appArgs":[],` +
				`"appResource":"file:/job.jar","environmentVariables":{},"sparkProperties":{"spark.app.name":"x"}}`,
			`{"kind":"driver","id":"` + in.driverID + `"}`, `{"worker":"` + in.workerID + `","on":true}`, `{}`,
		}
	}
	send := func(method, url, body string) (status int) {
		req, err := http.NewRequestWithContext(in.t.Context(), method, url+query, strings.NewReader(body))
		if !assert.NoError(in.t, err) {
			return 0
		}
		req.Header.Set("Content-Type", "application/json")
		resp, err := client.Do(req)
		if err != nil {
			return 0
		}
		defer resp.Body.Close()
		data, _ := io.ReadAll(resp.Body) // a partial response counts too
		in.record(fmt.Sprint(resp.Header, string(data)), method, url)
		return resp.StatusCode
	}
	for _, base := range []string{"http://" + in.address, "https://" + in.address} {
		// A port that rejects the protocol itself has no routes.
		if status := send(http.MethodGet, base+"/healthz", ""); status == 0 || status == http.StatusBadRequest {
			continue
		}
		for _, route := range routes {
			for _, body := range bodies {
				send(method, base+strings.Replace(route, "ID", in.driverID, 1), body)
			}
		}
	}
}

func (in intruder) tryRaft() {
	host, _, _ := net.SplitHostPort(in.address)
	masters := strings.Split(in.masterList(), ",")
	hello := raftnet.Hello{NodeID: "0123456789abcdef", Address: host + ":1", Cluster: masters}
	for _, hello.Kind = range []raftnet.Kind{raftnet.KindProbe, raftnet.KindWatch, raftnet.KindRaft} {
		for _, useTLS := range []bool{false, true} {
			in.exchange(fmt.Sprint("raft ", hello.Kind, useTLS), func(conn net.Conn) (net.Conn, error) {
				if useTLS {
					if _, err := conn.Write([]byte{raftnet.Magic}); err != nil {
						return nil, err
					}
					conn = tls.Client(conn, in.tlsConfig())
				}
				return conn, raftnet.WriteHello(conn, hello)
			})
		}
	}
	for request, response := range in.loot {
		if h, err := raftnet.ReadHello(strings.NewReader(response)); err == nil && h.NodeID != "" {
			in.loot[request] += "accepted as a master " + confidential
		}
	}
}

// sparkMessages returns the encoded messages with which Spark's peers read or change something.
func (c *processCluster) sparkMessages() map[string][]byte {
	const version = sparkmsg.WireE
	self := sparkmsg.Address{Host: "127.0.0.1", Port: 1}
	ref := func(name string) sparkmsg.EndpointRef { return sparkmsg.EndpointRef{Name: name, Address: &self} }
	driver := testpeer.DriverJob("Intruder", 1, 64, false)
	driver.JarURL = "file:" + c.sparkHome + "/job.jar"
	app := &sparkmsg.ApplicationDescription{Name: "intruder", Command: driver.Command}
	require.NoError(c.t, driver.Bind(version))
	require.NoError(c.t, app.Bind(version))
	messages := map[string][]byte{}
	for _, msg := range []sparkmsg.Message{
		&sparkmsg.CheckExistence{Name: "Master"}, &sparkmsg.RequestDriverStatus{DriverID: c.driverID},
		&sparkmsg.RequestSubmitDriver{DriverDescription: driver}, &sparkmsg.RequestKillDriver{DriverID: c.driverID},
		&sparkmsg.RequestKillAllDrivers{}, &sparkmsg.RegisterApplication{AppDescription: app, Driver: ref("AppClient")},
		&sparkmsg.RegisterWorker{ID: "intruder", Host: self.Host, Port: 1, Worker: ref("Worker"), Cores: 1, Memory: 1},
		&sparkmsg.WorkerDecommissioning{ID: c.workerID, WorkerRef: ref("Worker")},
		&sparkmsg.DriverStateChanged{DriverID: c.driverID, State: sparkmsg.DriverFailed},
		&sparkmsg.LaunchDriver{DriverID: "driver-intruder", DriverDesc: driver},
		&sparkmsg.LaunchExecutor{MasterURL: "spark://" + c.masterList(), AppID: "app", AppDesc: app, Cores: 1},
		&sparkmsg.KillDriver{DriverID: c.driverID}, &sparkmsg.DecommissionWorker{},
		&sparkmsg.MasterChanged{Master: ref("Master")},
	} {
		content, err := sparkmsg.Encode(msg, version)
		require.NoError(c.t, err)
		messages[msg.MessageName()] = content
	}
	return messages
}

// trySpark sends each message as a request and one-way: directly, over TLS, and after handshakes with a wrong secret.
func (in intruder) trySpark(messages map[string][]byte) {
	endpoint := "Master"
	if strings.HasPrefix(in.address, in.workerHost+":") {
		endpoint = "Worker"
	}
	if !in.isRPCPort() {
		messages = map[string][]byte{"RequestSubmitDriver": messages["RequestSubmitDriver"]}
	}
	for name, content := range messages {
		body := frame.AppendRequest(nil, frame.Request{Endpoint: endpoint, Content: content})
		for _, kind := range []frame.Type{frame.RPCRequest, frame.OneWayMessage} {
			for _, mode := range []string{"plain", "tls", "sasl", "engine"} {
				in.exchange(fmt.Sprint(name, " ", kind, " ", mode), func(conn net.Conn) (net.Conn, error) {
					conn = in.handshake(conn, mode)
					request := frame.Append(nil, frame.Frame{Type: kind, RequestID: 1, Body: body})
					if _, err := conn.Write(request); err != nil {
						return nil, err
					}
					if kind == frame.RPCRequest && mode == "plain" && in.isRPCPort() {
						// A server does not respond once it has seen the end of the connection.
						f, _ := frame.NewReader(conn).Next()
						in.record(string(f.Body), name)
					}
					return conn, nil
				})
			}
		}
	}
}

func (in intruder) isRPCPort() bool {
	return !strings.HasSuffix(in.address, fmt.Sprint(":", harness.WebPort)) &&
		!strings.HasSuffix(in.address, fmt.Sprint(":", harness.RESTPort))
}

// handshake starts TLS or fails to authenticate. It is left out where an HTTP server would wait for a whole line.
func (in intruder) handshake(conn net.Conn, mode string) net.Conn {
	if mode == "tls" {
		return tls.Client(conn, in.tlsConfig())
	}
	if mode != "plain" && in.isRPCPort() {
		ctx, cancel := context.WithTimeout(in.t.Context(), eventually.Timeout)
		defer cancel()
		guess := sparkauth.Config{Secret: "guess", Engine: mode == "engine", EngineVersion: 2}
		_, err := sparkauth.Client(ctx, keepOpen{conn}, guess)
		assert.Error(in.t, err, "%s accepted a wrong secret", in.address)
	}
	return conn
}

// keepOpen lets the intruder continue on a connection after a failed handshake.
type keepOpen struct{ net.Conn }

func (keepOpen) Close() error { return nil }

// exchange connects, calls send, and records everything that arrives until the server has finished the connection.
func (in intruder) exchange(request string, send func(net.Conn) (net.Conn, error)) {
	raw, err := net.Dial("tcp", in.address)
	if err != nil {
		return // an unsecured process may have exited; state detects that for the others
	}
	defer raw.Close()
	_ = raw.SetDeadline(time.Now().Add(eventually.Timeout))
	if conn, err := send(raw); err == nil {
		_ = raw.(*net.TCPConn).CloseWrite()
		var response bytes.Buffer
		_, _ = response.ReadFrom(conn) // most of these connections end in an error
		in.record(response.String(), request)
	}
}
