package ctl

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf8"

	"raftmaster/cluster/security/redact"
)

// JSON reports whether the output format is JSON.
func (e *Env) JSON() bool { return e.Output == "json" }

// Write writes to standard output.
func (e *Env) Write(p []byte) (int, error) {
	e.wroteOutput = true
	return e.Out.Write(p)
}

// Print writes v as indented JSON, or the text that table produces, with secrets redacted.
func (e *Env) Print(v any, table func(*Table)) error { return e.print(v, "  ", table) }

// PrintItem is Print for one item of a stream. Its JSON takes a single line.
func (e *Env) PrintItem(v any, table func(*Table)) error { return e.print(v, "", table) }

func (e *Env) print(v any, indent string, table func(*Table)) error {
	if !e.JSON() {
		text, notes := render(table)
		_, err := io.WriteString(redact.Default.Writer(e), text)
		fmt.Fprint(redact.Default.Writer(e.Err), notes)
		return err
	}
	enc := json.NewEncoder(redact.Default.Writer(e))
	enc.SetEscapeHTML(false)
	enc.SetIndent("", indent)
	return enc.Encode(v)
}

// Notef writes a message that is not part of the result to standard error.
func (e *Env) Notef(format string, args ...any) {
	for line := range strings.SplitSeq(Sprintf(format, args...), "\n") {
		fmt.Fprintln(e.Err, Escape(redact.Default.Text(line)))
	}
}

// Table formats text output. Consecutive rows are aligned in columns; a line starts a new block.
type Table struct {
	// MaxWidth, if not 0, cuts longer lines, so that the rows of a list do not wrap on a terminal.
	MaxWidth int
	w, notes io.Writer
}

// Render returns the text that table produces, followed by its notes.
func Render(table func(*Table)) string {
	text, notes := render(table)
	return text + notes
}

func render(table func(*Table)) (text, notes string) {
	var b, n strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	t := &Table{w: w, notes: &n}
	table(t)
	_ = w.Flush() // a strings.Builder cannot fail
	lines := strings.Split(b.String(), "\n")
	for i, line := range lines {
		lines[i] = Clip(line, t.MaxWidth)
	}
	return strings.Join(lines, "\n"), n.String()
}

// Row adds a row. Without cells it adds a blank line.
func (t *Table) Row(cells ...any) {
	texts := make([]string, len(cells))
	for i, c := range cells {
		texts[i] = Cell(c)
	}
	fmt.Fprintln(t.w, strings.Join(texts, "\t"))
}

// Field adds a row that consists of a label and a formatted value.
func (t *Table) Field(label, format string, args ...any) { t.Row(label, fmt.Sprintf(format, args...)) }

// Linef adds a line of text.
func (t *Table) Linef(format string, args ...any) {
	for line := range strings.SplitSeq(Sprintf(format, args...), "\n") {
		fmt.Fprintln(t.w, Escape(line))
	}
}

// Notef adds a hint, warning or remark. Print writes it to standard error, after the text.
func (t *Table) Notef(format string, args ...any) { (&Table{w: t.notes}).Linef(format, args...) }

// Cell formats one table cell: booleans as yes or no, and an empty value as "-".
func Cell(v any) string {
	switch v {
	case true:
		return "yes"
	case false:
		return "no"
	}
	text := fmt.Sprint(v)
	if text == "" {
		return "-"
	}
	return Escape(text)
}

// Sprintf is fmt.Sprintf with string arguments escaped.
func Sprintf(format string, args ...any) string { return fmt.Sprintf(format, escapeArgs(args)...) }

func escapeArgs(args []any) []any {
	args = slices.Clone(args)
	for i, arg := range args {
		if s, ok := arg.(string); ok {
			args[i] = Escape(s)
		}
	}
	return args
}

// Escape replaces characters that could drive a terminal with Go escapes: control characters, format characters such as
// bidirectional overrides, and invalid UTF-8.
func Escape(s string) string {
	var b strings.Builder
	for _, r := range s {
		if unicode.In(r, unicode.Cc, unicode.Cf) || r == utf8.RuneError {
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
