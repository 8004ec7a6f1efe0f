package sdnotify

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/hashicorp/go-hclog"
)

const (
	socketVariable = "NOTIFY_SOCKET"
	// statusInterval is the longest time between two checks of the status line.
	statusInterval = 2 * time.Second
)

// Notifier sends notifications to systemd. A nil Notifier does nothing.
type Notifier struct {
	watchdog time.Duration // 0 if disabled
	notify   func(state string) error
}

// New returns a Notifier configured from the environment, or nil if the process does not run under systemd.
func New() (*Notifier, error) {
	socket := os.Getenv(socketVariable)
	if socket == "" {
		return nil, nil
	}
	if socket[0] != '/' && socket[0] != '@' {
		return nil, fmt.Errorf("invalid %s %q: must be an absolute path or an abstract name", socketVariable, socket)
	}
	watchdog, err := daemon.SdWatchdogEnabled(true)
	if err != nil {
		return nil, err
	}
	return &Notifier{watchdog: watchdog, notify: func(state string) error {
		_, err := daemon.SdNotify(false, state)
		return err
	}}, nil
}

// ChildEnviron returns os.Environ without the notification socket, which child processes must not use.
func ChildEnviron() []string {
	return slices.DeleteFunc(os.Environ(), func(entry string) bool {
		return strings.HasPrefix(entry, socketVariable+"=")
	})
}

// Service is a process that can be monitored.
type Service interface {
	// CheckLoop returns nil if the process is responsive. It must return when ctx is done.
	CheckLoop(ctx context.Context) error
	// StatusLine summarizes the state of the process, possibly as of the last CheckLoop. It must not block.
	StatusLine() string
}

// Run sends READY, then status changes and watchdog pings, and finally STOPPING when ctx is done. It checks the service
// at least three times per watchdog interval.
func (n *Notifier) Run(ctx context.Context, s Service, log hclog.Logger) {
	if n == nil {
		return
	}
	send := func(lines ...string) {
		if err := n.notify(strings.Join(lines, "\n")); err != nil {
			log.Warn("failed to notify systemd", "error", err)
		}
	}
	check := func(timeout time.Duration) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return s.CheckLoop(ctx)
	}
	if err := check(statusInterval); err != nil && ctx.Err() == nil {
		log.Warn("initial health check failed", "error", err)
	}
	status := s.StatusLine()
	send(daemon.SdNotifyReady, statusField(status), fmt.Sprint("MAINPID=", os.Getpid()))
	defer send(daemon.SdNotifyStopping, statusField("stopping"))

	interval := statusInterval
	timeout := statusInterval
	if n.watchdog > 0 {
		interval = min(statusInterval, n.watchdog/3)
		timeout = n.watchdog
	}
	tick := time.Tick(interval)
	for {
		err := check(timeout) // it also refreshes the status line
		if n.watchdog > 0 && ctx.Err() == nil {
			if err != nil {
				log.Error("health check failed, skipping watchdog ping", "error", err, "watchdog", n.watchdog)
			} else {
				send(daemon.SdNotifyWatchdog)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		if current := s.StatusLine(); current != status {
			status = current
			send(statusField(status))
		}
	}
}

// statusField replaces control characters, because a newline would start another field.
func statusField(status string) string {
	return "STATUS=" + strings.Join(strings.FieldsFunc(status, unicode.IsControl), " ")
}
