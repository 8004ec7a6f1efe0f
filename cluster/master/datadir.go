package master

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/raftstore"
)

// ErrStateElsewhere means that the master would start empty, although other settings would select its state.
var ErrStateElsewhere = errors.New("state is in another directory")

// stateElsewhereDoc tells the causes apart. The messages offer no command, because the master cannot tell its current
// state from an outdated copy, and a start on such a copy can kill jobs or lose submissions.
const stateElsewhereDoc = "docs/operations/troubleshooting.md#state-is-in-another-directory"

// checkOtherDataDirs returns ErrStateElsewhere if the master would start empty beside its own state. It warns about
// state that may be another master's, or that the settings ask to leave behind.
func checkOtherDataDirs(cfg config.Config, log hclog.Logger) error {
	if !cfg.Ephemeral {
		id, err := raftstore.ReadIdentity(cfg.DataDir)
		empty := err == nil && id.ClusterID == ""
		if !empty {
			return nil // opening the directory reports an error
		}
	}
	selected := cmp.Or(cfg.DataDir, "memory")
	var own []string
	for _, dir := range cfg.OtherDataDirs() {
		found := inspectDir(cfg, dir, log)
		// A master that awaits a restore serves nothing while it is empty. A lone one without recovery settings starts
		// empty as Spark's does, also after a migration has given it a directory.
		intended := cfg.AwaitRestore || cfg.Ephemeral && found.formedAlone && len(found.members) == 1
		switch {
		case found.owner == config.ThisMaster && !intended:
			if a := cfg.DataRoots.Account; filepath.Dir(dir) == a.DataRoot() {
				dir += fmt.Sprintf(" (if it last ran under the account %[1]s, start it as %[1]s, not as root)", a.Name)
			}
			own = append(own, dir)
		case found.owner != config.OtherMaster:
			log.Warn("starting empty beside existing state", "dir", dir, "data_dir", selected, "see", stateElsewhereDoc)
		}
	}
	if len(own) == 0 {
		return nil
	}
	return fmt.Errorf("%w: this master would start empty in %s, but found state that may be outdated in %s; check "+
		"the mounts, and undo any change of settings since it last ran; before you move or use that state, read %s",
		ErrStateElsewhere, selected, strings.Join(own, " and "), stateElsewhereDoc)
}

// foundState describes another data directory. If it is not this master's, only owner may be set.
type foundState struct {
	owner       config.Owner
	members     []raftstore.Server
	formedAlone bool
}

// inspectDir tells whose state dir holds. A directory without state, or one that this user cannot read, counts as
// another master's.
func inspectDir(cfg config.Config, dir string, log hclog.Logger) foundState {
	id, err := raftstore.ReadIdentity(dir)
	if err != nil || id.ClusterID == "" {
		return foundState{owner: config.OtherMaster}
	}
	var owner config.Owner
	last, named := config.NamedAddress(dir)
	if named {
		owner = cfg.OwnerOf(dir, last)
		if owner == config.OtherMaster || owner == config.UnknownMaster {
			return foundState{owner: owner} // without taking a lock that its master may need
		}
	}
	members, err := raftstore.ReadMembers(dir)
	inUse := errors.Is(err, raftstore.ErrInUse)
	if err != nil {
		log.Debug("cannot read the members, using the initial ones", "dir", dir, "error", err)
		members = id.Bootstrap
	}
	if !named {
		owner = ownerAmong(cfg, dir, id.NodeID, members)
	}
	switch {
	case inUse && owner == config.ThisMasterIfStopped:
		owner = config.UnknownMaster
	case owner == config.ThisMasterIfStopped:
		owner = config.ThisMaster
	}
	return foundState{owner: owner, members: members, formedAlone: len(id.Bootstrap) == 1}
}

// ownerAmong returns the owner of dir according to the address that its node has among the members.
func ownerAmong(cfg config.Config, dir, nodeID string, members []raftstore.Server) config.Owner {
	i := slices.IndexFunc(members, func(s raftstore.Server) bool { return s.ID == nodeID })
	if i < 0 {
		return config.UnknownMaster
	}
	last, err := config.ParseCluster(members[i].Address)
	if err != nil {
		return config.UnknownMaster
	}
	return cfg.OwnerOf(dir, last[0])
}
