package realspark

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// Control accepts connections from the remote-controlled programs testdata/app.py and testdata/ControlApp.java. Every
// connection is a ProgramRun; a restarted driver opens a new one.
type Control struct {
	cluster  *Cluster
	label    string
	taskLog  string
	listener net.Listener
	runs     chan *ProgramRun // closed with the listener
	mu       sync.Mutex       // guards open
	open     []net.Conn
}

// ProgramRun is one run of a remote-controlled program. The tasks of all runs of a Control append to one task log.
type ProgramRun struct {
	PID    int    // of the program
	Dir    string // last element of its working directory: a cluster-mode driver's id; JVM programs only
	Master string // its spark.master; JVM programs only
	ID     string // of its application, known once it has started

	cluster *Cluster
	label   string
	taskLog string
	conn    net.Conn
	events  chan appEvent // closed when the program has closed its side
	gone    chan struct{} // closed together with events
	next    int           // id of the next task
}

type appEvent struct {
	Event   string `json:"event"`
	PID     int    `json:"pid"`
	Dir     string `json:"dir"`
	Master  string `json:"master"`
	AppID   string `json:"app_id"`
	Version string `json:"version"`
	UI      string `json:"ui"`
	Sum     int64  `json:"sum"`
	Count   int    `json:"count"`
	Message string `json:"message"`
}

// runBacklog is the number of runs that can wait for Next. A driver in a crash loop opens many.
const runBacklog = 256

// NewControl opens a port for remote-controlled programs. label names them in messages and names their task log.
func (c *Cluster) NewControl(label string) *Control {
	c.tb.Helper()
	ctl := &Control{cluster: c, label: label, taskLog: filepath.Join(c.dir, label+".tasks"),
		runs: make(chan *ProgramRun, runBacklog)}
	var err error
	ctl.listener, err = net.Listen("tcp", net.JoinHostPort(c.host(harnessHost), "0"))
	if err != nil {
		c.tb.Fatalf("control port: %v", err)
	}
	c.controls = append(c.controls, ctl)
	go ctl.accept()
	return ctl
}

// Address returns the address that the program must connect to.
func (ctl *Control) Address() string { return ctl.listener.Addr().String() }

// TaskLog returns the path of the file in which tasks record their start and end.
func (ctl *Control) TaskLog() string { return ctl.taskLog }

// accept owns the runs channel and returns when the listener is closed.
func (ctl *Control) accept() {
	defer close(ctl.runs)
	for {
		conn, err := ctl.listener.Accept()
		if err != nil {
			return // close
		}
		ctl.mu.Lock()
		ctl.open = append(ctl.open, conn)
		ctl.mu.Unlock()
		r := &ProgramRun{cluster: ctl.cluster, label: ctl.label, taskLog: ctl.taskLog, conn: conn,
			events: make(chan appEvent, 16), gone: make(chan struct{})}
		go r.serve()
		select {
		case ctl.runs <- r:
		default:
			_ = conn.Close() // the backlog is full; fail the test instead of blocking
		}
	}
}

// Next waits for the next run of the program to connect and send its greeting.
func (ctl *Control) Next(timeout time.Duration) *ProgramRun {
	ctl.cluster.tb.Helper()
	var r *ProgramRun
	select {
	case r = <-ctl.runs: // nil once it is closed
	case <-time.After(timeout):
	}
	if r == nil {
		ctl.cluster.tb.Fatalf("%s has not connected within %v", ctl.label, timeout)
	}
	hello, err := r.await("hello", startTimeout)
	if err != nil {
		ctl.cluster.tb.Fatalf("%v", err)
	}
	r.PID = hello.PID
	r.Dir = hello.Dir
	r.Master = hello.Master
	return r
}

// ExpectNoRun fails the test if the program has run again since the last call to Next.
func (ctl *Control) ExpectNoRun() {
	ctl.cluster.tb.Helper()
	select {
	case r := <-ctl.runs:
		ctl.cluster.tb.Errorf("%s was started again unexpectedly (%s)", ctl.label, r.conn.RemoteAddr())
	default:
	}
}

func (ctl *Control) close() {
	_ = ctl.listener.Close()
	ctl.mu.Lock()
	defer ctl.mu.Unlock()
	for _, conn := range ctl.open {
		_ = conn.Close()
	}
}

// programRun lets checks take an App and a driver's ProgramRun alike.
func (r *ProgramRun) programRun() *ProgramRun { return r }

// serve forwards the program's events. It owns the events channel and returns when the connection closes.
func (r *ProgramRun) serve() {
	defer close(r.gone)
	defer close(r.events)
	scanner := bufio.NewScanner(r.conn)
	scanner.Buffer(nil, 1<<20)
	for scanner.Scan() {
		var event appEvent
		if err := json.Unmarshal(scanner.Bytes(), &event); err != nil {
			event = appEvent{Event: "garbled", Message: err.Error()}
		}
		select {
		case r.events <- event:
		default: // the protocol has one event per command, so the program is misbehaving
			return
		}
	}
}

func (r *ProgramRun) send(command map[string]any) error {
	line, err := json.Marshal(command)
	if err != nil {
		return err
	}
	_, err = r.conn.Write(append(line, '\n'))
	return err
}

func (r *ProgramRun) await(want string, timeout time.Duration) (appEvent, error) {
	select {
	case event, ok := <-r.events:
		if !ok {
			return event, fmt.Errorf("%s disconnected before sending %q", r.label, want)
		}
		if event.Event != want {
			return event, fmt.Errorf("%s sent %q (%s), want %q", r.label, event.Event, event.Message, want)
		}
		return event, nil
	case <-time.After(timeout):
		return appEvent{}, fmt.Errorf("%s did not send %q within %v", r.label, want, timeout)
	}
}

// command sends a command and waits for the event named want.
func (r *ProgramRun) command(command map[string]any, want string, timeout time.Duration) appEvent {
	r.cluster.tb.Helper()
	r.mustSend(command)
	event, err := r.await(want, timeout)
	if err != nil {
		r.cluster.tb.Fatalf("%v", err)
	}
	return event
}

func (r *ProgramRun) mustSend(command map[string]any) {
	r.cluster.tb.Helper()
	if err := r.send(command); err != nil {
		r.cluster.tb.Fatalf("%s: %v", r.label, err)
	}
}

// StartContext makes the program create its SparkContext, and waits until it is
// registered as an application.
func (r *ProgramRun) StartContext() {
	r.cluster.tb.Helper()
	r.ID = r.command(map[string]any{"cmd": "start"}, "started", startTimeout).AppID
}

// Connected reports whether the program's connection is open. It stays open while the program is paused.
func (r *ProgramRun) Connected() bool {
	select {
	case <-r.gone:
		return false
	default:
		return true
	}
}

// WaitGone waits until the program has exited.
func (r *ProgramRun) WaitGone() {
	r.cluster.tb.Helper()
	select {
	case <-r.gone:
	case <-time.After(startTimeout):
		r.cluster.tb.Fatalf("%s (pid %d) is still running after %v", r.label, r.PID, startTimeout)
	}
}

// Exit makes a JVM program exit immediately with the given code.
func (r *ProgramRun) Exit(code int) {
	r.cluster.tb.Helper()
	r.mustSend(map[string]any{"cmd": "exit", "code": code})
	r.WaitGone()
}

// Throw makes the main method of a JVM program throw an exception.
func (r *ProgramRun) Throw() {
	r.cluster.tb.Helper()
	r.mustSend(map[string]any{"cmd": "throw"})
	r.WaitGone()
}

// jobTimeout bounds one job. It must outlive the start of an executor and a
// failover on a loaded machine.
const jobTimeout = 3 * time.Minute

// Begin starts a job of count tasks of the given length; End waits for it.
func (r *ProgramRun) Begin(count int, seconds float64) {
	r.cluster.tb.Helper()
	r.begin(map[string]any{"cmd": "run", "first": r.next, "count": count, "seconds": seconds})
}

// BeginWithProfile is like Begin but uses a resource profile with one core and the given memory, for example "600m". It
// supports JVM programs only.
func (r *ProgramRun) BeginWithProfile(count int, seconds float64, memory string) {
	r.cluster.tb.Helper()
	r.begin(map[string]any{"cmd": "run", "first": r.next, "count": count, "seconds": seconds, "profileMemory": memory})
}

// BeginStep starts the next step of one of the JOBS of testdata/app.py; EndStep waits for it. A program has one job.
func (r *ProgramRun) BeginStep(job string) {
	r.cluster.tb.Helper()
	r.mustSend(map[string]any{"cmd": "step", "job": job})
}

// EndStep waits for the step that BeginStep started, and fails the test unless its result is right.
func (r *ProgramRun) EndStep() {
	r.cluster.tb.Helper()
	if _, err := r.await("ran", jobTimeout); err != nil {
		r.cluster.tb.Fatalf("%v", err)
	}
}

// Step is BeginStep and EndStep.
func (r *ProgramRun) Step(job string) {
	r.cluster.tb.Helper()
	r.BeginStep(job)
	r.EndStep()
}

// WaitTasksBegun waits until n different tasks have begun since the program started.
func (r *ProgramRun) WaitTasksBegun(n int) {
	r.cluster.tb.Helper()
	Eventually(r.cluster.tb, jobTimeout, fmt.Sprintf("%s: %d tasks", r.label, n), func() error {
		if begun, _, _ := r.TaskRuns(); len(begun) < n {
			return fmt.Errorf("%d have begun", len(begun))
		}
		return nil
	})
}

func (r *ProgramRun) begin(command map[string]any) {
	r.cluster.tb.Helper()
	r.mustSend(command)
	r.next += command["count"].(int)
}

// End waits for the job that Begin started and checks its sum.
func (r *ProgramRun) End(count int) {
	r.cluster.tb.Helper()
	event, err := r.await("ran", jobTimeout)
	if err != nil {
		r.cluster.tb.Fatalf("%v", err)
	}
	var want int64
	for i := r.next - count; i < r.next; i++ {
		want += int64(i) * int64(i)
	}
	if event.Sum != want || event.Count != count {
		r.cluster.tb.Fatalf("%s: got %d tasks with sum %d, want %d tasks with sum %d",
			r.label, event.Count, event.Sum, count, want)
	}
}

// Run is Begin and End.
func (r *ProgramRun) Run(count int, seconds float64) {
	r.cluster.tb.Helper()
	r.Begin(count, seconds)
	r.End(count)
}

// FinishProgram stops the application gracefully and waits for its confirmation.
func (r *ProgramRun) FinishProgram() {
	r.cluster.tb.Helper()
	r.command(map[string]any{"cmd": "finish"}, "finished", startTimeout)
}

// TaskLogEntry records the start or end of one task attempt.
type TaskLogEntry struct {
	Task     int
	Event    string `json:"what"` // "begin" or "end"
	Executor string
	Attempt  int
	GPU      []string // addresses; JVM programs only
}

// Entries reads the task log so far.
func (r *ProgramRun) Entries() []TaskLogEntry {
	r.cluster.tb.Helper()
	file, err := os.Open(r.taskLog)
	if isMissing(err) {
		return nil
	}
	if err != nil {
		r.cluster.tb.Fatalf("task log: %v", err)
	}
	defer file.Close()
	var entries []TaskLogEntry
	scanner := bufio.NewScanner(file)
	for scanner.Scan() {
		var entry TaskLogEntry
		if err := json.Unmarshal(scanner.Bytes(), &entry); err != nil {
			r.cluster.tb.Fatalf("task log of %s: %v", r.label, err)
		}
		entries = append(entries, entry)
	}
	if err := scanner.Err(); err != nil {
		r.cluster.tb.Fatalf("task log of %s: %v", r.label, err)
	}
	return entries
}

// TaskRuns counts, by task id, how often tasks have begun and ended, and names the
// executors that ran each.
func (r *ProgramRun) TaskRuns() (begun, ended map[int]int, executors map[int][]string) {
	r.cluster.tb.Helper()
	begun = map[int]int{}
	ended = map[int]int{}
	executors = map[int][]string{}
	for _, entry := range r.Entries() {
		if entry.Event == "begin" {
			begun[entry.Task]++
			executors[entry.Task] = append(executors[entry.Task], entry.Executor)
		} else {
			ended[entry.Task]++
		}
	}
	return begun, ended, executors
}
