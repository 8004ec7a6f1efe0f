package doccheck

import (
	"path"
	"regexp"
	"strings"
	"testing"
)

// raftPackages are the directories of the packages that docs/RAFT.md names.
var raftPackages = map[string]string{
	"node":      "cluster/master/node",
	"raftstore": "cluster/master/raftstore",
	"raftnet":   "transport/raftnet",
}

func TestRaftDocumentNamesVersionInUse(t *testing.T) {
	versions := matches(`(?m)^\s*github.com/(hashicorp/raft v\S+)`, read(t, "go.mod"))
	if len(versions) != 1 || !strings.Contains(read(t, "docs/RAFT.md"), versions[0]+",") {
		t.Errorf("go.mod requires %v; follow docs/RAFT.md to upgrade the library", versions)
	}
}

func TestRaftAssumptionsNameCodeAndTests(t *testing.T) {
	tests := make(map[string]string) // the source of each directory's tests
	for _, name := range files(t, ".go") {
		if strings.HasSuffix(name, "_test.go") {
			tests[path.Dir(name)] += read(t, name)
		}
	}
	rows := regexp.MustCompile(`(?m)^\|.*\| (.*) \| (.*) \|$`).FindAllStringSubmatch(read(t, "docs/RAFT.md"), -1)
	const headerRows = 2
	if len(rows) <= headerRows {
		t.Fatal("docs/RAFT.md has no table")
	}
	for _, row := range rows[headerRows:] {
		for place := range strings.SplitSeq(row[1], "<br>") {
			file, name, _ := strings.Cut(strings.Trim(place, "`"), " ")
			pkg, file, _ := strings.Cut(file, "/")
			if !declares(read(t, path.Join(raftPackages[pkg], file)), name) {
				t.Errorf("docs/RAFT.md: %s does not exist", place)
			}
		}
		for test := range strings.SplitSeq(row[2], "<br>") {
			pkg, name, _ := strings.Cut(strings.Trim(test, "`"), " ")
			if !strings.HasPrefix(name, "Test") || !declares(tests[raftPackages[pkg]], name) {
				t.Errorf("docs/RAFT.md: %s is not a test", test)
			}
		}
	}
}

// declares reports whether Go source declares a function, method or type.
func declares(source, name string) bool {
	return regexp.MustCompile(`(?m)^(type|func( \(.*?\))?) ` + regexp.QuoteMeta(name) + `[ (\[]`).MatchString(source)
}
