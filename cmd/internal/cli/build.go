package cli

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
)

// version and commit are set by the linker; see scripts/packaging/build.
var version, commit string

// Build describes how a binary was built.
type Build struct {
	Version string `json:"version"`
	// Commit is the source revision, or "" if it was not recorded.
	Commit string `json:"commit"`
	// Go is the toolchain version and Platform is GOOS/GOARCH.
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// CurrentBuild describes the running program. Its version is the one set by the linker, else the module's, which Go
// derives from the checkout's tag or commit, else "dev".
func CurrentBuild() Build {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return buildOf(version, commit, info)
}

func buildOf(version, commit string, info *debug.BuildInfo) Build {
	if version == "" {
		version = moduleVersion(info.Main)
	}
	if commit == "" {
		commit = vcsCommit(info.Settings)
	}
	return Build{Version: version, Commit: commit, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
}

func moduleVersion(m debug.Module) string {
	if m.Version == "" || m.Version == "(devel)" {
		return "dev"
	}
	return strings.TrimPrefix(m.Version, "v")
}

// vcsCommit returns the revision, with the suffix "+changes" if the working tree was modified.
func vcsCommit(settings []debug.BuildSetting) string {
	var revision, suffix string
	for _, s := range settings {
		switch {
		case s.Key == "vcs.revision":
			revision = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			suffix = "+changes"
		}
	}
	return revision + suffix
}

// String formats the lines that follow the name and version in the output of a version command.
func (b Build) String() string {
	commit := b.Commit
	if commit == "" {
		commit = "not recorded"
	}
	return fmt.Sprintf("  commit      %s\n  go          %s %s\n", commit, b.Go, b.Platform)
}
