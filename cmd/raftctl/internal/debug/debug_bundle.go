package debug

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"os"
	"time"

	"raftmaster/cluster/security/redact"
)

const bundleReadme = `Diagnostics collected by raftctl debug.
manifest.json lists the masters, their files and any missing parts.
Each directory masters/ADDRESS/ contains:
  status.json health.json peers.json   quorum, counts, state digest, leader changes, alarms
  events.json                          retained events, oldest first
  metrics.txt                          Prometheus metrics
  log.txt log-level.json               recent log lines and the log level
  config.json                          settings in force, with their sources
  raft.json disk.json process.json     Raft statistics, data directory files, process and host
  goroutines.txt                       goroutine stacks
  cpu.pb.gz heap.pb.gz                 CPU and heap profiles for go tool pprof
`

// writeBundle creates a gzipped tar file with mode 0600, whose entries are under dir, and returns its size. It removes
// the file on failure.
func writeBundle(file, dir string, m Manifest, secrets *redact.Redactor) (int64, error) {
	manifest, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return 0, err
	}
	parts := []part{
		{File: "README.txt", data: []byte(bundleReadme)},
		{File: "manifest.json", data: []byte(secrets.Text(string(manifest)) + "\n")},
	}
	for _, master := range m.Masters {
		parts = append(parts, master.Parts...)
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return 0, err
	}
	writeErr := writeArchive(f, dir, parts, time.UnixMilli(m.CreatedMillis))
	if err := errors.Join(writeErr, f.Close()); err != nil {
		return 0, errors.Join(err, os.Remove(file))
	}
	info, err := os.Stat(file)
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func writeArchive(w io.Writer, dir string, parts []part, modTime time.Time) error {
	zip := gzip.NewWriter(w)
	archive := tar.NewWriter(zip)
	for _, p := range parts {
		header := tar.Header{Name: dir + "/" + p.File, Mode: 0o600, Size: int64(len(p.data)), ModTime: modTime}
		if err := archive.WriteHeader(&header); err != nil {
			return err
		}
		if _, err := archive.Write(p.data); err != nil {
			return err
		}
	}
	if err := archive.Close(); err != nil {
		return err
	}
	return zip.Close()
}
