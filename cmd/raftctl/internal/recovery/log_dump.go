package recovery

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"raftmaster/cluster/master/node"
	"raftmaster/cmd/raftctl/internal/ctl"
)

// maxSubjects bounds the identifiers shown for one entry.
const maxSubjects = 12

// subjectFields lists the command fields that may be shown. Everything else stays hidden, because user names, messages
// and payloads can contain secrets.
var subjectFields = []string{
	"ID", "IDs", "AppID", "ExecID", "WorkerID", "DriverID", "NodeID", "ClusterID", "State", "ReplaceHolder",
	"RestoreID", "Seq", "Chunks", "On", "Release", "Address", "Suffrage", "Version", "Host",
}

// logEntry is one line of the output of "log dump".
type logEntry struct {
	Index      uint64   `json:"index"`
	Term       uint64   `json:"term"`
	TimeMillis int64    `json:"time_millis"`
	Type       string   `json:"type"`
	Command    string   `json:"command"`
	RequestID  string   `json:"request_id"`
	Subjects   []string `json:"subjects"`
	Bytes      int      `json:"bytes"`
	// PayloadBytes is -1 without --payload-sizes.
	PayloadBytes int    `json:"payload_bytes"`
	Problem      string `json:"problem"`
}

func dumpCommand(env *ctl.Env) *cobra.Command {
	var dir string
	var from, to uint64
	var payloadSizes bool
	cmd := &cobra.Command{
		Use:   "dump",
		Short: "Print the type and subjects of each log entry, but never its payload",
	}
	env.Bind(cmd, func(context.Context, string) error {
		if to != 0 && to < from {
			return ctl.ExitUsage.Errorf("--to must not be less than --from")
		}
		if err := checkDataDir(dir); err != nil {
			return err
		}
		total, undecodable := 0, 0
		err := node.DumpLog(dir, from, to, hclog.NewNullLogger(), func(l node.LogEntry) error {
			total++
			if l.Problem != "" {
				undecodable++
			}
			e := newLogEntry(l, payloadSizes)
			return env.PrintItem(e, e.line)
		})
		if err != nil {
			return dataDirError(err)
		}
		env.Notef("%d entries", total)
		if undecodable > 0 {
			return ctl.ExitUnhealthy.Errorf("%d entries are damaged or cannot be decoded", undecodable)
		}
		return nil
	})
	fs := cmd.Flags()
	fs.StringVar(&dir, "data-dir", "", dataDirUsage)
	fs.Uint64Var(&from, "from", 0, "first index (default: the oldest)")
	fs.Uint64Var(&to, "to", 0, "last index (default: the newest)")
	fs.BoolVar(&payloadSizes, "payload-sizes", false, "show the size of each payload")
	return cmd
}

func newLogEntry(l node.LogEntry, payloadSizes bool) *logEntry {
	e := &logEntry{
		Index: l.Index, Term: l.Term, TimeMillis: l.NowMillis, Type: l.Type,
		Command: l.Command, RequestID: l.RequestID, Subjects: []string{}, Bytes: l.Size, Problem: l.Problem,
	}
	if e.TimeMillis == 0 {
		e.TimeMillis = max(0, l.AppendedAt.UnixMilli())
	}
	if l.Detail != nil {
		e.collect("", reflect.ValueOf(l.Detail))
	}
	if len(e.Subjects) > maxSubjects {
		e.Subjects = append(e.Subjects[:maxSubjects], "...")
	}
	if !payloadSizes {
		e.PayloadBytes = -1
	}
	return e
}

// collect walks the value of a command or of its field name. It records subjects and counts payload bytes.
func (e *logEntry) collect(name string, v reflect.Value) {
	isSlice := v.Kind() == reflect.Slice
	switch {
	case isSlice && v.Type().Elem().Kind() == reflect.Uint8:
		e.PayloadBytes += v.Len()
	case isSlice:
		for _, element := range v.Seq2() {
			e.collect(name, element)
		}
	case e.Command == "DrainHost" && name == "On":
		verb := "undrain"
		if v.Bool() {
			verb = "drain"
		}
		e.Subjects = append(e.Subjects, verb)
	case slices.Contains(subjectFields, name):
		if v.IsZero() && v.Kind() != reflect.Int { // 0 is a valid executor ID
			return
		}
		label := ""
		if name != "ID" && name != "IDs" {
			label = strings.ToLower(name) + "="
		}
		e.Subjects = append(e.Subjects, fmt.Sprint(label, v))
	case v.Kind() == reflect.Struct && name != "Meta":
		for field, value := range v.Fields() {
			if field.IsExported() {
				e.collect(field.Name, value)
			}
		}
	}
}

func (e *logEntry) line(t *ctl.Table) {
	kind := e.Command
	if kind == "" {
		kind = e.Type
	}
	var details []string
	if e.PayloadBytes >= 0 {
		details = append(details, fmt.Sprint("payload=", e.PayloadBytes))
	}
	details = append(details, strings.Join(e.Subjects, " "))
	if e.Problem != "" {
		details = append(details, "PROBLEM: "+e.Problem)
	}
	t.Linef("%-8d %-4d %-23s  %-20s %6d B  %s",
		e.Index, e.Term, ctl.Time(e.TimeMillis), kind, e.Bytes, ctl.Notes(details...))
}
