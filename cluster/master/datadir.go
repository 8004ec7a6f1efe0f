package master

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/raftstore"
	"raftmaster/transport/adminapi"
)

// ErrStateElsewhere means that the master would start empty, although other settings would select its state.
var ErrStateElsewhere = errors.New("state is in another directory")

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
	var own []foundState
	for _, dir := range cfg.OtherDataDirs() {
		found := inspectDir(cfg, dir, log)
		// A master that awaits a restore serves nothing while it is empty. A lone one without recovery settings starts
		// empty as Spark's does, also after a migration has given it a directory.
		intended := cfg.AwaitRestore || cfg.Ephemeral && found.formedAlone && len(found.members) == 1
		switch {
		case found.owner == config.ThisMaster && !intended:
			own = append(own, found)
		case found.owner != config.OtherMaster:
			log.Warn("starting empty beside existing state; if this master needs it, set --data-dir to it", "dir", dir)
		}
	}
	switch len(own) {
	case 0:
		return nil
	case 1:
		return stateElsewhereError(cfg, own[0])
	}
	return fmt.Errorf("%w: this master would start empty, but has run in both %s and %s; add .old to the name of the "+
		"outdated one, and try again", ErrStateElsewhere, own[0].dir, own[1].dir)
}

// foundState describes another data directory. If it is not this master's, only owner may be set.
type foundState struct {
	dir         string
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
	return foundState{dir: dir, owner: owner, members: members, formedAlone: len(id.Bootstrap) == 1}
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

// stateElsewhereError tells how to continue with the state that was found.
func stateElsewhereError(cfg config.Config, found foundState) error {
	dir := found.dir
	target, err := filepath.Abs(cfg.DataDir)
	if err != nil {
		return fmt.Errorf("resolve data directory: %w", err)
	}
	var step string
	switch {
	case cfg.Ephemeral:
		step = "set --cluster again, or --data-dir " + adminapi.ShellQuote(dir)
	case strings.HasPrefix(target, dir+string(filepath.Separator)):
		step = "set --data-dir " + adminapi.ShellQuote(dir)
	default:
		step = "stop the master and run: " + moveCommand(dir, target)
	}
	// A sole voter takes a longer list without its recorded address for that of another cluster (ADR 0015).
	self := cfg.Advertise().String()
	if len(cfg.Cluster) > 1 && len(found.members) == 1 && found.members[0].Address != self {
		step = fmt.Sprintf("first let it record its new address by running it for ten seconds with --cluster %s "+
			"--data-dir %s, then %s", self, adminapi.ShellQuote(dir), step)
	}
	return fmt.Errorf("%w: this master would start empty, but has run in %s; if that is an outdated copy, check the "+
		"mounts and add .old to its name; to keep the state, %s", ErrStateElsewhere, dir, step)
}

// moveCommand returns a shell command that moves the state in dir to target.
func moveCommand(dir, target string) string {
	from, to := adminapi.ShellQuote(dir), adminapi.ShellQuote(target)
	if _, err := os.Stat(target); err == nil { // mv would put dir inside it, and it may be a mount point
		return "mv " + from + "/* " + to
	}
	command := "mv " + from + " " + to
	if _, err := os.Stat(filepath.Dir(target)); err != nil {
		return "mkdir -p " + adminapi.ShellQuote(filepath.Dir(target)) + " && " + command
	}
	return command
}
