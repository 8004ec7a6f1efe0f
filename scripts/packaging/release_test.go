package packaging

import (
	"archive/zip"
	"debug/buildinfo"
	"debug/elf"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"raftmaster/cluster/testing/capability"
)

const (
	testVersion = "1.2.3-rc.1"
	// commitTime is the time of the commits that the tests make, in seconds since 1970.
	commitTime = "1767322000"
	nfpm       = "github.com/goreleaser/nfpm/v2@v2.45.2"
)

// releaseFiles describes the release that the tests share.
type releaseFiles struct {
	dist   string
	commit string
}

var (
	// releaseDir outlives the test that makes it, and TestMain removes it.
	releaseDir string
	released   *releaseFiles
)

func TestMain(m *testing.M) {
	code := m.Run()
	if err := os.RemoveAll(releaseDir); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(code)
}

// sharedRelease runs scripts/release in a copy of the source tree, on first use.
func sharedRelease(t *testing.T) *releaseFiles {
	t.Helper()
	slow(t)
	if released != nil {
		return released
	}
	require.Empty(t, releaseDir, "the release failed in an earlier test")
	capability.NeedProgram(t, "git")
	capability.NeedProgram(t, "zip")
	if out, err := exec.Command("go", "mod", "download", nfpm).CombinedOutput(); err != nil {
		capability.Missing(t, "nfpm cannot be fetched: %s", out)
	}
	dir, err := os.MkdirTemp("", "release")
	require.NoError(t, err)
	releaseDir = dir
	copySource(t, dir)
	commit := commitAll(t, dir)
	shell(t, dir, "scripts/release v"+testVersion)
	released = &releaseFiles{dist: filepath.Join(dir, "dist"), commit: commit}
	return released
}

// shell runs commands in a directory, and returns their output.
func shell(t *testing.T, dir, commands string) string {
	t.Helper()
	return strings.TrimSpace(output(t, "bash", "-ec", `cd "$0"; `+commands, dir))
}

func copySource(t *testing.T, dir string) {
	t.Helper()
	output(t, "bash", "-ec", `mkdir -p "$0"; cd ../..
		cp -r .gitignore LICENSE README.md go.mod go.sum cluster cmd docs fsm scripts transport "$0"`, dir)
}

// commitAll makes the directory a repository with one commit, and returns its hash.
func commitAll(t *testing.T, dir string) string {
	t.Helper()
	return shell(t, dir, `unset "${!GIT_@}"
		export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1 GIT_COMMITTER_DATE="`+commitTime+` +0200"
		git init -q -b main
		git add .
		git -c user.name=n -c user.email=e@localhost -c gc.auto=0 commit -q -m m
		git rev-parse HEAD`)
}

// unpack extracts an archive, and returns the directory that has the archive's name.
func unpack(t *testing.T, dist, name, suffix string) string {
	t.Helper()
	dir := t.TempDir()
	path := filepath.Join(dist, name+suffix)
	if suffix != ".zip" {
		output(t, "tar", "-xzf", path, "-C", dir)
		return filepath.Join(dir, name)
	}
	data := strings.NewReader(read(t, path))
	archive, err := zip.NewReader(data, data.Size())
	require.NoError(t, err)
	require.NoError(t, os.CopyFS(dir, archive))
	return filepath.Join(dir, name)
}

func linuxArchive(arch string) string { return "raftmaster-" + testVersion + "-linux-" + arch }

// binaries returns a directory with the released programs for this machine.
func binaries(t *testing.T) string {
	t.Helper()
	return filepath.Join(unpack(t, sharedRelease(t).dist, linuxArchive(runtime.GOARCH), ".tar.gz"), "bin")
}

// checkProgram checks that a program is for the platform, and that the file licenses covers the modules that the linker
// has recorded in it.
func checkProgram(t *testing.T, path, goos, arch, licenses string) {
	t.Helper()
	info, err := buildinfo.ReadFile(path)
	require.NoError(t, err)
	for _, want := range []string{"GOOS=" + goos, "GOARCH=" + arch} {
		assert.Contains(t, info.String(), "\t"+want+"\n", "%s was not built with %s", path, want)
	}
	wanted := []string{
		"= " + info.Main.Path + ": LICENSE =",
		"= Go standard library " + info.GoVersion + ": LICENSE =",
		"Mozilla Public License, version 2.0",
	}
	for _, m := range info.Deps {
		wanted = append(wanted, "= "+m.Path+" "+m.Version+": LICENSE")
	}
	if filepath.Base(path) == "raftmaster" {
		wanted = append(wanted, read(t, "../../transport/internal/uibase/assets/idiomorph.LICENSE"), ": NOTICE =")
	}
	text := read(t, licenses)
	for _, want := range wanted {
		assert.Contains(t, text, want, "%s lacks %q", licenses, want)
	}
}

func TestReleaseHasChecksumsOfAllFiles(t *testing.T) {
	got := shell(t, sharedRelease(t).dist, "LC_ALL=C sha256sum --check --strict SHA256SUMS")
	want := strings.ReplaceAll(`raftctl-V-darwin-amd64.tar.gz: OK
raftctl-V-darwin-arm64.tar.gz: OK
raftctl-V-windows-amd64.zip: OK
raftmaster-V-linux-amd64.tar.gz: OK
raftmaster-V-linux-arm64.tar.gz: OK
raftmaster-V.tgz: OK
raftmaster_V_amd64.deb: OK
raftmaster_V_arm64.deb: OK`, "V", testVersion)
	assert.Equal(t, want, got)
}

func TestReleaseArchives(t *testing.T) {
	dist := sharedRelease(t).dist
	for _, arch := range []string{"amd64", "arm64"} {
		dir := unpack(t, dist, linuxArchive(arch), ".tar.gz")
		shell(t, dir, `ls README.md LICENSE systemd/raftmaster.service config/master.env man/raftctl.8 \
			docs/operations/install.md docs/monitoring/grafana-dashboard.json docs/adr/README.md`)
		for _, name := range []string{"raftmaster", "raftctl"} {
			path := filepath.Join(dir, "bin", name)
			checkProgram(t, path, "linux", arch, filepath.Join(dir, "LICENSES.txt"))
			f, err := elf.NewFile(strings.NewReader(read(t, path)))
			require.NoError(t, err)
			assert.False(t, slices.ContainsFunc(f.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_DYNAMIC }),
				"%s is not static", path)
		}
		dir = unpack(t, dist, "raftctl-"+testVersion+"-darwin-"+arch, ".tar.gz")
		shell(t, dir, "test -x raftctl")
		checkProgram(t, filepath.Join(dir, "raftctl"), "darwin", arch, filepath.Join(dir, "LICENSES.txt"))
	}
	dir := unpack(t, dist, "raftctl-"+testVersion+"-windows-amd64", ".zip")
	checkProgram(t, filepath.Join(dir, "raftctl.exe"), "windows", "amd64", filepath.Join(dir, "LICENSES.txt"))
}

func TestReleaseChart(t *testing.T) {
	text := shell(t, sharedRelease(t).dist, "tar -xzOf raftmaster-"+testVersion+".tgz raftmaster/Chart.yaml")
	var chart map[string]any
	require.NoError(t, yaml.Unmarshal([]byte(text), &chart))
	assert.Equal(t, "raftmaster", chart["name"])
	assert.Equal(t, testVersion, chart["version"])
	assert.Equal(t, testVersion, chart["appVersion"])
}

// checkVersion checks what both programs in the directory say about themselves.
func checkVersion(t *testing.T, dir, version, commit string) {
	t.Helper()
	for _, name := range []string{"raftmaster", "raftctl"} {
		path := filepath.Join(dir, name)
		if got := output(t, path, "--version"); !strings.HasSuffix(got, " "+version+"\n") {
			t.Errorf("%s --version: %q, want %s", name, got, version)
		}
		got := strings.Join(strings.Fields(output(t, path, "version")), " ")
		if want := name + " " + version + " commit " + commit + " "; !strings.HasPrefix(got, want) {
			t.Errorf("version: %q, want %q", got, want)
		}
	}
}

func TestReleaseReportsItsVersion(t *testing.T) {
	checkVersion(t, binaries(t), testVersion, sharedRelease(t).commit)
}

func TestOtherBuildsReportTheVersionOfTheModule(t *testing.T) {
	slow(t)
	capability.NeedProgram(t, "git")
	dir := t.TempDir()
	copySource(t, dir)
	commit := commitAll(t, dir)
	shell(t, dir, `git update-ref refs/tags/v0.4.5 HEAD
		CGO_ENABLED=0 GOFLAGS=-trimpath go build -o bin/ ./cmd/...`)
	checkVersion(t, filepath.Join(dir, "bin"), "0.4.5", commit)
}

// The second tree has no .git, but lies in an unrelated repository.
func TestReleaseIsReproducible(t *testing.T) {
	first := sharedRelease(t)
	parent := t.TempDir()
	shell(t, parent, "touch file")
	commitAll(t, parent)
	dir := filepath.Join(parent, "another tree")
	copySource(t, dir)
	shell(t, dir, `chmod -R go= .; umask 077
		export TZ=XYZ-9 LC_ALL=C.UTF-8 GOFLAGS='-tags=other -gcflags=-N' CGO_ENABLED=1 GOOS=plan9 GOARCH=386 GOAMD64=v3
		COMMIT=`+first.commit+" SOURCE_DATE_EPOCH="+commitTime+" scripts/release "+testVersion)
	got := read(t, filepath.Join(dir, "dist/SHA256SUMS"))
	assert.Equal(t, read(t, filepath.Join(first.dist, "SHA256SUMS")), got)
}

func TestLocalReleaseWithChangesAndStaleFiles(t *testing.T) {
	slow(t)
	capability.NeedProgram(t, "git")
	dir := t.TempDir()
	copySource(t, dir)
	commit := commitAll(t, dir)
	shell(t, dir, "mkdir dist; touch dist/raftmaster-1.0.0.tgz untracked")
	out := shell(t, dir, "scripts/release --local "+testVersion)
	assert.Contains(t, out, "uncommitted changes", "no warning")
	dist := filepath.Join(dir, "dist")
	name := linuxArchive(runtime.GOARCH)
	want := name + ".tar.gz: OK\nraftmaster_" + testVersion + "_" + runtime.GOARCH + ".deb: OK"
	assert.Equal(t, want, shell(t, dist, "LC_ALL=C sha256sum --check SHA256SUMS"), "checksums")
	checkVersion(t, filepath.Join(unpack(t, dist, name, ".tar.gz"), "bin"), testVersion, commit+"+changes")
}

func TestReleaseArguments(t *testing.T) {
	slow(t)
	invalid := []string{"", "1.2", "01.2.3", "1.2.3-", "1.2.3-rc.01", "1.2.3-rc-1", "1.2.3+x", "1.2.3/.."}
	for _, version := range invalid {
		out, err := exec.Command("../release", version).CombinedOutput()
		require.Error(t, err, "%q", version)
		assert.Contains(t, string(out), `invalid version "`+version+`"`, "%q", version)
	}
	out, err := exec.Command("../release").CombinedOutput()
	require.Error(t, err, "without a version")
	assert.Contains(t, string(out), "Usage:")
	assert.Contains(t, output(t, "../release", "--help"), "--local", "--help")
}

func TestModuleWithoutLicenseFails(t *testing.T) {
	slow(t)
	script, err := filepath.Abs("licenses")
	require.NoError(t, err)
	dir := t.TempDir()
	shell(t, dir, `mkdir dep; touch LICENSE dep/NOTICE
		printf 'module main\nrequire dep.test v1.0.0\nreplace dep.test => ./dep\n' >go.mod
		echo 'package main; import _ "dep.test"' >main.go
		echo 'module dep.test' >dep/go.mod
		echo 'package dep' >dep/license.go`)
	cmd := exec.Command(script, ".")
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	require.Error(t, err)
	assert.Contains(t, string(out), "dep.test v1.0.0 has no licence file")
}
