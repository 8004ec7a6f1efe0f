package debug

import (
	"archive/tar"
	"cmp"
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
  heap.pb.gz                           heap profile for go tool pprof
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
	zip := gzip.NewWriter(f)
	archive := tar.NewWriter(zip)
	for _, p := range parts {
		header := tar.Header{
			Name:    dir + "/" + p.File,
			Mode:    0o600,
			Size:    int64(len(p.data)),
			ModTime: time.UnixMilli(m.CreatedMillis),
		}
		if err == nil {
			err = archive.WriteHeader(&header)
		}
		if err == nil {
			_, err = archive.Write(p.data)
		}
	}
	err = cmp.Or(err, archive.Close(), zip.Close())
	size, seekErr := f.Seek(0, io.SeekCurrent)
	if err := cmp.Or(err, seekErr, f.Close()); err != nil {
		return 0, errors.Join(err, os.Remove(file))
	}
	return size, nil
}
