package main

import (
	"bytes"
	"io"
	"os"
	"os/signal"
	"regexp"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/security/redact"
	"raftmaster/transport/logqueue"
)

// Scripts wait for lines of Spark's daemons such as "INFO Worker: Successfully registered with master", and take fields
// from them by position. The text log therefore has Spark's layout: DATE TIME LEVEL LOGGER: MESSAGE.
const (
	masterLogger = "Master"
	workerLogger = "Worker"
	// logTime has two fields like Spark's, but keeps the milliseconds and the zone.
	logTime = "2006-01-02 15:04:05.000Z0700"
)

// otherLoggers maps the beginnings of messages to the logger that Spark uses, where that is not the daemon's own.
var otherLoggers = map[string]string{
	"Successfully started service ": "Utils",
	"Bound MasterWebUI ":            "MasterWebUI",
	"Bound WorkerWebUI ":            "WorkerWebUI",
	"Started REST server ":          "StandaloneRestServer",
}

// lineHead matches the time, the level and the logger as hclog writes them.
var lineHead = regexp.MustCompile(`^(\S+ \S+) \[([A-Z]+)\] +(\S+): `)

// flushTimeout is how long a blocked log may delay the exit.
const flushTimeout = 2 * time.Second

// logger returns the log of a daemon. name is the logger of the lines that belong to no part of it. From here on,
// p.stderr is a queue, so that its reader can neither hold up the process nor end it.
func (p *program) logger(name, level string, json bool, secrets *redact.Redactor) hclog.Logger {
	// Executors would inherit an ignored signal, but they get the default for a handled one.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	var log hclog.Logger // set below, before any line can be dropped
	p.stderr = logqueue.New(p.stderr, func(lines uint64) {
		log.Warn("dropped log lines because standard error was blocked or failing", "count", lines)
	})
	opts := &hclog.LoggerOptions{
		Name: name, Level: hclog.LevelFromString(level), Output: secrets.Writer(p.stderr), JSONFormat: json,
	}
	if !json {
		opts.TimeFormat = logTime
		opts.Output = sparkLayout{opts.Output}
	}
	// A master intercepts the log to keep its last lines for raftctl debug.
	log = hclog.NewInterceptLogger(opts)
	return log
}

// flushLog lets the last lines of a daemon reach standard error before the process exits.
func (p *program) flushLog() {
	if queue, ok := p.stderr.(*logqueue.Queue); ok {
		queue.Flush(flushTimeout)
	}
}

// sparkLayout rewrites the entries of hclog, which writes each in one call and has no option for their layout.
type sparkLayout struct{ out io.Writer }

// Write implements io.Writer.
func (s sparkLayout) Write(entry []byte) (int, error) {
	head := lineHead.FindSubmatch(entry)
	if head == nil {
		return s.out.Write(entry)
	}
	logger := string(head[3])
	message := entry[len(head[0]):]
	for beginning, other := range otherLoggers {
		if bytes.HasPrefix(message, []byte(beginning)) {
			logger = other
		}
	}
	line := bytes.Join([][]byte{head[1], head[2], []byte(logger + ":"), message}, []byte(" "))
	if _, err := s.out.Write(line); err != nil {
		return 0, err
	}
	return len(entry), nil
}
