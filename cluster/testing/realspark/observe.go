package realspark

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strconv"
	"strings"
)

// For reports the cluster's failures to tb, typically a subtest, until restore is called.
func (c *Cluster) For(tb TB) (restore func()) {
	before := c.tb
	c.tb = tb
	return func() { c.tb = before }
}

// OtherProcesses returns the pid and command line of each cluster process other than the given ones.
func (c *Cluster) OtherProcesses(except ...*Process) []string {
	known := map[int]bool{}
	for _, p := range except {
		known[p.PID()] = true
	}
	var out []string
	for _, pid := range marked(c.mark) {
		if !known[pid] {
			out = append(out, fmt.Sprintf("%d %s", pid, commandLine(pid)))
		}
	}
	return out
}

// ExecutorPIDs lists the process ids of the application's executors, lowest first.
func (c *Cluster) ExecutorPIDs(appID string) []int {
	var out []int
	for _, pid := range marked(c.mark) {
		data, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		if err != nil {
			continue // the process has exited
		}
		arguments := strings.Split(string(data), "\x00")
		if slices.Contains(arguments, "org.apache.spark.executor.CoarseGrainedExecutorBackend") &&
			slices.Contains(arguments, appID) {
			out = append(out, pid)
		}
	}
	slices.Sort(out)
	return out
}

// Daemons returns the running master and worker processes.
func (c *Cluster) Daemons() []*Process {
	var out []*Process
	for _, m := range c.masters {
		if m.Running() {
			out = append(out, m.proc)
		}
	}
	for _, w := range c.workers {
		if w.Running() {
			out = append(out, w.Process)
		}
	}
	return out
}

const maxShownCommand = 300

// commandLine returns the shortened command line of a process, or "" if it has exited.
func commandLine(pid int) string {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil {
		return ""
	}
	text := string(bytes.ReplaceAll(bytes.TrimRight(data, "\x00"), []byte{0}, []byte{' '}))
	if len(text) > maxShownCommand {
		text = text[:maxShownCommand/2] + " ... " + text[len(text)-maxShownCommand/2:]
	}
	return text
}

// environmentOf reads a variable of a process's environment.
func environmentOf(pid int, name string) (string, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	if err != nil {
		return "", err
	}
	for entry := range strings.SplitSeq(string(data), "\x00") {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value, nil
		}
	}
	return "", fmt.Errorf("process %d has no %s", pid, name)
}

// Listeners returns the listening addresses in the cluster's subnet, except those of the test process.
func (c *Cluster) Listeners() ([]string, error) {
	var out []string
	for _, file := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		data, err := os.ReadFile(file)
		if err != nil {
			if isMissing(err) {
				continue // a machine without IPv6
			}
			return nil, err
		}
		for _, line := range strings.Split(string(data), "\n")[1:] {
			fields := strings.Fields(line)
			if len(fields) < 4 || fields[3] != "0A" { // TCP_LISTEN
				continue
			}
			address, err := socketAddress(fields[1])
			if err != nil {
				return nil, fmt.Errorf("%s: %w", file, err)
			}
			if strings.HasPrefix(address, c.subnet) && !strings.HasPrefix(address, c.host(harnessHost)+":") {
				out = append(out, address)
			}
		}
	}
	sort.Strings(out)
	return out, nil
}

// socketAddress decodes an address of /proc/net/tcp: words of four bytes in the machine's order, and the port.
func socketAddress(text string) (string, error) {
	host, port, _ := strings.Cut(text, ":")
	raw, err := hex.DecodeString(host)
	if err != nil || len(raw)%4 != 0 {
		return "", fmt.Errorf("invalid socket address %q", text)
	}
	for i := 0; i < len(raw); i += 4 {
		slices.Reverse(raw[i : i+4])
	}
	number, err := strconv.ParseUint(port, 16, 16)
	if err != nil {
		return "", fmt.Errorf("port of %q: %w", text, err)
	}
	return net.JoinHostPort(net.IP(raw).String(), strconv.FormatUint(number, 10)), nil
}

// added returns the elements of now that are not in before.
func added(before, now []string) []string {
	known := map[string]bool{}
	for _, s := range before {
		known[s] = true
	}
	var out []string
	for _, s := range now {
		if !known[s] {
			out = append(out, s)
		}
	}
	return out
}

// fetch gets a URL, following redirects, and returns an error unless the status is 200.
func fetch(url string) (string, error) {
	follow := &http.Client{Timeout: restClient.Timeout, Transport: client.Transport}
	response, err := follow.Get(url)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }() // only read
	body, err := io.ReadAll(io.LimitReader(response.Body, maxBody))
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %d %.200s", url, response.StatusCode, body)
	}
	return string(body), err
}

// WorkerView is the part of a worker's /json/ that the tests read.
type WorkerView struct {
	ID                string
	MasterURL         string
	Cores             int
	CoresUsed         int
	MemoryUsed        int
	Executors         []WorkerExecutor
	FinishedExecutors []WorkerExecutor
}

// WorkerExecutor is one executor in a worker's /json/.
type WorkerExecutor struct {
	ID    int
	AppID string
}

// View reads /json/ of the worker.
func (w *Worker) View() (WorkerView, error) {
	var v WorkerView
	body, err := fetch(w.WebURL() + "/json/")
	if err != nil {
		return v, err
	}
	return v, json.Unmarshal([]byte(body), &v)
}

// ReadLog reads an executor or driver log through /log/ and checks it against the file in dir, a path relative to the
// work directory. query identifies the log as on Spark's pages, for example appId=A&executorId=0.
func (w *Worker) ReadLog(query, dir, logType string) (string, error) {
	const most = 1 << 20
	body, err := fetch(fmt.Sprintf("%s/log/?%s&logType=%s&offset=0&byteLength=%d", w.WebURL(), query, logType, most))
	if err != nil {
		return "", err
	}
	head, text, found := strings.Cut(body, "\n")
	if !found || !strings.HasPrefix(head, "==== Bytes 0-") {
		return "", fmt.Errorf("log %s of %s begins with %.200q", logType, query, body)
	}
	file, err := os.ReadFile(filepath.Join(w.WorkDir(), dir, logType))
	if err != nil {
		return "", err
	}
	if len(file) > most {
		return "", errors.New("log exceeds the size of one request")
	}
	if !strings.HasPrefix(string(file), text) { // it may have grown meanwhile
		return "", fmt.Errorf("log %s of %s differs from the file:\n%s\n----- file:\n%s", logType, query, text, file)
	}
	return text, nil
}
