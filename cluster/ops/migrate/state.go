package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/gofrs/flock"

	"raftmaster/cluster/config"
	"raftmaster/cluster/disk"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// phase says how far a migration has got. Each direction has its own:
//
//	from Spark:  planned -> sparkStopped <-> uploading -> restored
//	back:        planned -> handedOver <-> storeWritten
type phase string

const (
	// phasePlanned means that the old masters may still serve.
	phasePlanned phase = ""

	// phaseSparkStopped means that all of Spark's masters have exited, and the new ones do not have the state.
	phaseSparkStopped phase = "spark_stopped"
	// phaseUploading means that it is unknown whether a restore has taken effect. Workers must not be called, because
	// that would take them away from the new leader.
	phaseUploading phase = "uploading"
	// phaseRestored means that the new masters have accepted the state.
	phaseRestored phase = "restored"

	// phaseHandedOver means that raftmaster stays in STANDBY, and that the export is its last state.
	phaseHandedOver phase = "handed_over"
	// phaseStoreWritten means that Spark's recovery store has the export, so that Spark's master may have read it.
	phaseStoreWritten phase = "store_written"
)

// state is the content of the state file.
type state struct {
	Phase    phase
	From, To []sparkmsg.Address
	// Started is the registration time of the imported workers, by which the import is recognized in the new cluster.
	Started time.Time
	Import  fsm.Import
	Store   Store
	// Export replaces From and Import on the way back.
	Export *export
}

// load reads the state file, if there is one.
func (m *Migration) load() error {
	data, err := os.ReadFile(m.cfg.StateFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var saved state
	if err := json.Unmarshal(data, &saved); err != nil {
		return err
	}
	if !slices.Equal(saved.From, m.cfg.From) {
		return fmt.Errorf("it belongs to a migration from %s", config.SparkURL(saved.From...))
	}
	m.state = saved
	m.Report.Resumed = true
	return nil
}

func (m *Migration) save() error {
	data, err := json.Marshal(&m.state)
	if err != nil {
		return fmt.Errorf("encode the state file: %w", err)
	}
	if err := disk.WriteFile(m.cfg.StateFile, data, 0o600); err != nil {
		return fmt.Errorf("write the state file: %w", err)
	}
	return nil
}

// enter saves the state with a new phase.
func (m *Migration) enter(p phase) error {
	m.state.Phase = p
	return m.save()
}

// lockStateFile excludes other runs. The command survives its terminal, so an operator who has lost that may well start
// another one.
func (m *Migration) lockStateFile() (*flock.Flock, error) {
	lock := flock.New(m.cfg.StateFile+".lock", flock.SetFlag(os.O_CREATE|os.O_RDWR), flock.SetPermissions(0o600))
	locked, err := lock.TryLock()
	if err != nil {
		return nil, refusedf("create the state file: %w\nnext: pass --state-file in a writable directory", err)
	}
	if !locked {
		return nil, refusedf("another migration is using %s", m.cfg.StateFile)
	}
	return lock, nil
}
