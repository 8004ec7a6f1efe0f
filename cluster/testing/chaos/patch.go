package chaos

import "raftmaster/cluster/testing/realspark"

func patch(dir, pattern, replacement string) realspark.Patch {
	return realspark.Patch{Dir: dir, Pattern: pattern, Replacement: replacement}
}

// frequentSnapshots makes a follower need a snapshot after missing a few hundred entries instead of 20,000.
var frequentSnapshots = []realspark.Patch{
	patch("cluster/master/node", `\tsnapshotEntries += .*`, "snapshotEntries = 200"),
	patch("cluster/master/node", `\tsnapshotInterval += .*`, "snapshotInterval = 400 * time.Millisecond"),
	patch("cluster/master/node", `\ttrailingEntries += .*`, "trailingEntries = 150"),
}

// stuckSuffix, appended to the path of a master's data directory, names the file of blockableLoop.
const stuckSuffix = ".stuck"

// blockableLoop blocks the event loop of a master for as long as a file exists. It cannot add imports.
var blockableLoop = patch("cluster/master", `func \(s \*Server\) runBackground\(\) \{`, `$0
	stuck := func() bool {
		time.Sleep(100 * time.Millisecond)
		_, err := filepath.EvalSymlinks(s.cfg.DataDir + "`+stuckSuffix+`")
		return err == nil
	}
	go func() {
		for !stuck() {
		}
		s.svc.Post(func() {
			for stuck() {
			}
		})
	}()`)

// build builds the programs into dir, with frequent snapshots and the given patches.
func build(dir string, patches ...realspark.Patch) (realspark.Programs, error) {
	return realspark.BuildPatched(dir, append(patches, frequentSnapshots...))
}
