package debug

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/wait"
)

const logPollInterval = 500 * time.Millisecond

// logReader reads the log of one process through a master.
type logReader struct {
	env      *ctl.Env
	client   *adminapi.Client
	endpoint string
	query    url.Values
	follow   bool
}

func logsCommand(env *ctl.Env) *cobra.Command {
	var (
		l        = logReader{env: env}
		executor string
		stdout   bool
		tail     int
	)
	cmd := &cobra.Command{Use: "logs APP|DRIVER", Short: "Print the log of an executor or a driver",
		Example: `  raftctl logs nightly-etl --tail 50
  raftctl logs app-20261201103000-0007 --executor 3 --follow
  raftctl logs driver-20261201103000-0002 --stdout`}
	env.Bind(cmd, func(ctx context.Context, name string) error {
		src, err := env.Source(ctx)
		if err != nil {
			return err
		}
		// A name that both have means the driver, whose log tells how the job went.
		kinds := []string{adminapi.KindDriver, adminapi.KindApp}
		if executor != "" {
			kinds = []string{adminapi.KindApp}
		}
		ref, err := src.Resolve(ctx, name, kinds...)
		if err != nil {
			return err
		}
		l.client = env.ClientWithTimeout(env.Timeout + adminapi.LogTimeout)
		l.endpoint = src.Endpoint
		stream := ""
		if stdout {
			stream = "stdout"
		}
		l.query = url.Values{ref.Kind: {ref.ID}, "executor": {executor}, "stream": {stream}}
		if l.follow {
			_, _ = env.MemberStatus(ctx) // only to learn the other masters before this one fails
		}
		var driver adminapi.DriverResponse
		if ref.Kind == adminapi.KindDriver && !stdout {
			if err := src.Get(ctx, "/v1/driver?id="+url.QueryEscape(ref.ID), &driver); err != nil {
				return err
			}
		}
		err = l.copy(ctx, tail)
		if err == nil && sparkmsg.IsSparkSubmit(driver.Driver.MainClass) {
			env.Notef("this is Spark's log; for the script's output and traceback: raftctl logs %s --stdout",
				adminapi.ShellQuote(ref.ID))
		}
		if l.follow && ctx.Err() != nil { // an interrupt is the usual way to stop following
			return nil
		}
		return err
	})
	fs := cmd.Flags()
	fs.StringVar(&executor, "executor", "",
		"`ID` of the executor (default: the last to fail in a crash loop or after the end, else the oldest running)")
	fs.BoolVarP(&l.follow, "follow", "f", false, "print new lines until the process has ended")
	fs.BoolVar(&stdout, "stdout", false, "print standard output instead of standard error, where Spark logs")
	fs.IntVar(&tail, "tail", -1, "start with the last `N` lines; -1 means all")
	return cmd
}

// copy prints the log. Without follow it stops at the size that the log had at first.
func (l *logReader) copy(ctx context.Context, tail int) error {
	part, err := l.firstPart(ctx, tail)
	if err != nil {
		return err
	}
	size := part.Size
	ended := false
	for {
		if err := l.print(part); err != nil {
			return err
		}
		if !l.follow && part.End >= min(size, part.Size) {
			return nil
		}
		if part.End == part.Size && ended {
			l.env.Notef("%s has ended: %s", part.Name, part.State)
			return nil
		}
		if part.End == part.Size || part.Start == part.End {
			// A killed process still writes while it shuts down, so read once more after its end.
			ended = part.Ended
			wait.Sleep(ctx, logPollInterval)
		}
		offset := part.End
		part, err = l.read(ctx, offset, adminapi.MaxLogBytes)
		if err != nil {
			return err
		}
		if part.Start < offset {
			l.env.Notef("the worker has deleted older parts of the log; some lines may be missing")
		}
	}
}

// firstPart returns the part that begins with the last n lines, or with the first line if n is negative.
func (l *logReader) firstPart(ctx context.Context, n int) (adminapi.Log, error) {
	if n < 0 {
		return l.read(ctx, 0, adminapi.MaxLogBytes)
	}
	part, err := l.read(ctx, -1, adminapi.MaxLogBytes)
	if part.Text != "" && !strings.HasSuffix(part.Text, "\n") {
		n-- // the incomplete last line
	}
	for err == nil {
		lines := strings.SplitAfter(part.Text, "\n")
		if skip := len(lines) - 1 - n; skip > 0 {
			part.Text = strings.Join(lines[skip:], "")
			part.Start = max(part.Start, part.End-int64(len(part.Text)))
			break
		}
		if part.Start == 0 {
			break
		}
		n -= len(lines) - 1
		from := max(0, part.Start-adminapi.MaxLogBytes)
		part, err = l.read(ctx, from, part.Start-from)
	}
	return part, err
}

// read requests one part. While following, it waits for a process that has not started, and outlasts outages of the
// master and the worker.
func (l *logReader) read(ctx context.Context, offset, length int64) (part adminapi.Log, err error) {
	path := fmt.Sprintf("/v1/logs?%s&length=%d", l.query.Encode(), length)
	if offset >= 0 {
		path += fmt.Sprint("&offset=", offset)
	}
	reported := ""
	for {
		err = l.env.RequestError(l.endpoint, l.client.Get(ctx, l.endpoint, path, &part))
		if err == nil {
			break
		}
		code := adminapi.ErrorCode(err)
		if !l.follow && code == adminapi.CodeRefused { // there is no log yet, which is no matter of safety
			return part, ctl.ExitError.Wrap(err)
		}
		isFinal := code == adminapi.CodeNotFound || code == adminapi.CodeBadRequest || code == adminapi.CodeUnauthorized
		if !l.follow || isFinal || ctx.Err() != nil {
			return part, err
		}
		if err.Error() != reported {
			reported = err.Error()
			l.env.Notef("retrying: %v", err)
		}
		wait.Sleep(ctx, logPollInterval)
		if s, err := l.env.MemberStatus(ctx); err == nil {
			l.endpoint = s.Best().Endpoint
		}
	}
	if l.query.Get("executor") != part.ExecutorID {
		l.query.Set("executor", part.ExecutorID)
		l.env.Notef("showing %s (%s); choose another with --executor", part.Name, part.State)
	}
	return part, nil
}

// print writes the text unchanged, except that it cannot drive a terminal.
func (l *logReader) print(part adminapi.Log) error {
	if l.env.JSON() && (part.Text != "" || !l.follow) {
		return l.env.PrintItem(part, nil)
	}
	if l.env.OutTTY {
		part.Text = adminapi.PrintableLog(part.Text)
	}
	_, err := io.WriteString(l.env, part.Text)
	return err
}
