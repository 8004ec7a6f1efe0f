package archcheck

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// layers lists the top-level directories that each one may import. It applies to tests too.
var layers = map[string][]string{
	"fsm":       {"fsm"},
	"transport": {"transport"},
	"cluster":   {"cluster", "transport", "fsm"},
	"cmd":       {"cmd", "cluster", "transport", "fsm"},
	"scripts":   {"scripts", "cluster", "transport", "fsm"},
}

// part is a directory tree of the product. A package belongs to the first part that contains it.
type part struct {
	dir string
	// imports lists the trees that non-test code may import, in addition to dir.
	imports []string
	// budget is the maximum size of the non-test code in Go tokens, so comments and line breaks are free. Raise it
	// only for a new feature, after looking for code to remove.
	budget int
}

var parts = []part{
	{"fsm", nil, 44_000},
	{"transport/spark", []string{"transport/limit", "transport/internal", "transport/sockerr"}, 59_000},
	{"transport/adminapi", []string{"transport/wait"}, 10_000},
	{"transport/web", []string{"transport"}, 42_500},
	{"transport", nil, 21_000},
	{"cluster/master/leader", []string{"fsm", "transport", "cluster/internal"}, 42_000},
	{"cluster/master/node", []string{"fsm", "transport", "cluster/master/raftstore"}, 40_500},
	{"cluster/master/raftstore", nil, 11_500},
	{"cluster/master", []string{"fsm", "transport", "cluster/config", "cluster/security"}, 48_000},
	{"cluster/worker", []string{"transport", "cluster/config", "cluster/security", "cluster/internal"}, 39_000},
	{"cluster/client", []string{"transport", "cluster/config"}, 23_000},
	{"cluster/ops/migrate", []string{"fsm", "transport", "cluster/config", "cluster/master/leader",
		"cluster/master/backup"}, 14_500},
	{"cluster/ops", []string{"transport", "cluster/client"}, 32_500},
	{"cluster/config", []string{"fsm", "transport", "cluster/internal"}, 22_500},
	{"cluster/security", []string{"transport", "cluster/config"}, 12_500},
	{"cluster/internal", nil, 2_000},
	{"cmd", []string{"cluster", "transport", "fsm"}, 68_000},
}

// support lists the trees that must never be linked into a release.
var support = []string{
	"cluster/testing", "cluster/worker/launcher/launchertest", "fsm/fsmtest", "transport/certtest", "scripts",
	"cluster/master/raftstore/raftstoretest", "transport/spark/sparkmsgtest",
}

// raftUsers are the only trees that may import hashicorp/raft.
var raftUsers = []string{"transport/raftnet", "cluster/master/node", "cluster/master/raftstore"}

func within(dir string, trees ...string) bool {
	return slices.ContainsFunc(trees, func(tree string) bool { return strings.HasPrefix(dir+"/", tree+"/") })
}

func isProduct(file string) bool {
	return !strings.HasSuffix(file, "_test.go") && !within(file, support...)
}

// partOf returns the part that contains file, or nil.
func partOf(file string) *part {
	if i := slices.IndexFunc(parts, func(p part) bool { return within(file, p.dir) }); i >= 0 {
		return &parts[i]
	}
	return nil
}

// violation returns the rule that file breaks by importing importPath, or "".
func violation(file, importPath string) string {
	if strings.HasPrefix(importPath, "github.com/hashicorp/raft") && !within(file, raftUsers...) {
		return "only " + strings.Join(raftUsers, ", ") + " may import hashicorp/raft"
	}
	target, ours := strings.CutPrefix(importPath, "raftmaster/")
	top, _, _ := strings.Cut(file, "/")
	switch p := partOf(file); {
	case !ours:
	case !within(target, layers[top]...):
		return "imports must point from cmd to cluster to transport and fsm"
	case !isProduct(file):
	case within(target, support...):
		return "test support must not be linked into a release"
	case target == "cluster/security/redact": // All output goes through it.
	case p != nil && !within(target, p.dir) && !within(target, p.imports...):
		return p.dir + " may import only its own packages and " + strings.Join(p.imports, ", ")
	}
	return ""
}

// sources returns the contents of all Go files by their path from the module root.
func sources(t *testing.T) map[string][]byte {
	t.Helper()
	module, files := os.DirFS("../.."), map[string][]byte{}
	err := fs.WalkDir(module, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case entry.IsDir() && name != "." && (entry.Name()[0] == '.' || entry.Name() == "testdata"):
			return fs.SkipDir
		case path.Ext(name) == ".go":
			files[name], err = fs.ReadFile(module, name)
		}
		return err
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("read %d Go files: %v", len(files), err)
	}
	return files
}

func TestImports(t *testing.T) {
	for name, src := range sources(t) {
		file, err := parser.ParseFile(token.NewFileSet(), name, src, parser.ImportsOnly)
		if err != nil {
			t.Fatal(err)
		}
		for _, spec := range file.Imports {
			importPath, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				t.Fatal(err)
			}
			if rule := violation(name, importPath); rule != "" {
				t.Errorf("%s imports %s: %s", name, importPath, rule)
			}
		}
	}
}

func TestViolation(t *testing.T) {
	for _, tt := range []struct {
		file, importPath string
		allowed          bool
	}{
		{"fsm/fsmtest/a.go", "raftmaster/fsm", true},
		{"fsm/a.go", "raftmaster/fsm/fsmtest", false},
		{"fsm/a_test.go", "raftmaster/transport/limit", false},
		{"transport/spark/sparkrpc/a.go", "raftmaster/transport/spark/frame", true},
		{"transport/spark/sparkrpc/a.go", "raftmaster/fsm", false},
		{"transport/adminapi/a.go", "raftmaster/transport/web/masterui", false},
		{"transport/web/masterui/a_test.go", "raftmaster/cluster/master/admin", false},
		{"cluster/master/a.go", "raftmaster/cluster/master/node", true},
		{"cluster/master/leader/a.go", "raftmaster/cluster/master/node", false},
		{"cluster/master/leader/a.go", "github.com/hashicorp/raft", false},
		{"cluster/master/nodes/a.go", "github.com/hashicorp/raft", false},
		{"cluster/master/raftstore/a.go", "github.com/hashicorp/raft-boltdb/v2", true},
		{"cluster/worker/a.go", "raftmaster/cluster/master", false},
		{"cluster/worker/a_test.go", "raftmaster/cluster/testing/harness", true},
		{"cluster/ops/load/a.go", "raftmaster/cmd/internal/cli", false},
		{"cmd/raftctl/a.go", "raftmaster/cluster/testing/testpeer", false},
		{"other/a.go", "raftmaster/fsm", false},
	} {
		if rule := violation(tt.file, tt.importPath); (rule == "") != tt.allowed {
			t.Errorf("violation(%q, %q) = %q, want allowed = %v", tt.file, tt.importPath, rule, tt.allowed)
		}
	}
}
