package benchmachine

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"
)

// Logf prints a progress line with the time of day to standard error.
func Logf(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%s %s\n", time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// WriteJSON writes a report to path. The path "-" means standard output, and "" writes nothing.
func WriteJSON(path string, report any) error {
	if path == "" {
		return nil
	}
	data, err := json.MarshalIndent(report, "", " ")
	if err != nil {
		return err
	}
	data = append(data, '\n')
	if path == "-" {
		_, err := os.Stdout.Write(data)
		return err
	}
	return os.WriteFile(path, data, 0o644)
}

// Format formats measurements with about three significant digits, separated by spaces. Zero is printed as "-".
func Format(values ...float64) string {
	var out []string
	for _, v := range values {
		switch {
		case v == 0:
			out = append(out, "-")
		case v < 10:
			out = append(out, fmt.Sprintf("%.2f", v))
		case v < 100:
			out = append(out, fmt.Sprintf("%.1f", v))
		default:
			out = append(out, fmt.Sprintf("%.0f", v))
		}
	}
	return strings.Join(out, " ")
}

// RaiseFileLimit raises RLIMIT_NOFILE to at least want for this process and the masters that it starts.
func RaiseFileLimit(want int) error {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return err
	}
	limit.Cur = max(limit.Cur, uint64(want))
	limit.Max = max(limit.Max, uint64(want))
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return fmt.Errorf("raise open file limit to %d: %w; raise the hard limit (ulimit -Hn)", want, err)
	}
	return nil
}
