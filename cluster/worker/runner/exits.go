package runner

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"raftmaster/cluster/disk"
	"raftmaster/transport/spark/sparkmsg"
)

// DriverExit is the final state of a driver, as its worker reports it.
type DriverExit struct {
	DriverID string               `json:"driver"`
	WorkerID string               `json:"worker"` // of the worker that ran it
	State    sparkmsg.DriverState `json:"state"`  // the ordinal in Spark's enumeration
	Error    string               `json:"error,omitempty"`
}

// ExitFile is the path of a file with the exits that no master is known to have committed. It belongs to an RPC address
// and not to a ledger, because a master accepts an exit only from the address at which the driver ran (ADR 0039). Only
// the process that has bound the address may use it.
type ExitFile string

func exitFilePrefix(host string) string { return "exits-" + url.PathEscape(host) + "-" }

// ExitFileOf returns the file of the worker at an address.
func ExitFileOf(workDir, host string, port int) ExitFile {
	return ExitFile(filepath.Join(workDir, stateDir, exitFilePrefix(host)+strconv.Itoa(port)))
}

// PortsWithExits returns the ports of host that have an ExitFile. Their workers may still be running.
func PortsWithExits(workDir, host string) (ports []int) {
	for _, path := range glob(workDir, stateDir+"/*") {
		text, ok := strings.CutPrefix(filepath.Base(path), exitFilePrefix(host))
		port, err := strconv.ParseUint(text, 10, 16)
		if ok && err == nil {
			ports = append(ports, int(port))
		}
	}
	return ports
}

// Load returns the saved exits, or none if there is no file. It removes a damaged file and returns an error.
func (f ExitFile) Load() ([]DriverExit, error) {
	text, err := os.ReadFile(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	exits, err := decodeExits(text)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("decode %s: %w", f, err), f.Save(nil))
	}
	return exits, nil
}

func decodeExits(text []byte) ([]DriverExit, error) {
	var exits []DriverExit
	if err := json.Unmarshal(text, &exits); err != nil {
		return nil, err
	}
	if len(exits) == 0 {
		return nil, errors.New("empty list")
	}
	for _, e := range exits {
		if !e.State.Finished() && e.State != sparkmsg.DriverRelaunching {
			return nil, fmt.Errorf("driver %q: %s is not a final state", e.DriverID, e.State)
		}
		if e.WorkerID == "" {
			return nil, fmt.Errorf("driver %q: missing worker ID", e.DriverID)
		}
	}
	return exits, nil
}

// Save replaces the file atomically and syncs it. Without exits it removes the file, which needs no sync, because a
// repeated report is harmless.
func (f ExitFile) Save(exits []DriverExit) error {
	path := string(f)
	if len(exits) == 0 {
		return os.RemoveAll(path)
	}
	if err := writeJSON(path, exits); err != nil {
		return err
	}
	dir := filepath.Dir(path)
	return errors.Join(disk.SyncDir(dir), disk.SyncDir(filepath.Dir(dir))) // The directory may be new too.
}
