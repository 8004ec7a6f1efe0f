package cli

import (
	"fmt"
	"runtime"
	"runtime/debug"
)

// Build describes how a binary was built.
type Build struct {
	Version string `json:"version"`
	// Commit is the source revision, or "" if it was not recorded.
	Commit string `json:"commit"`
	// Go is the toolchain version and Platform is GOOS/GOARCH.
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// BuildOf combines the version and commit set by the linker, which may be empty, with the toolchain's build
// information.
func BuildOf(version, commit string) Build {
	if commit == "" {
		revision, suffix := vcsInfo(buildSettings())
		commit = revision + suffix
	}
	return Build{
		Version: Version(version), Commit: commit,
		Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH,
	}
}

// Version returns the version set by the linker, else one derived from the VCS revision, else "dev".
func Version(linked string) string {
	if linked != "" {
		return linked
	}
	return devVersion(buildSettings())
}

func devVersion(settings []debug.BuildSetting) string {
	revision, suffix := vcsInfo(settings)
	if revision == "" {
		return "dev"
	}
	return fmt.Sprintf("dev-%.12s%s", revision, suffix)
}

func buildSettings() []debug.BuildSetting {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info.Settings
	}
	return nil
}

// vcsInfo returns the revision, and the suffix "+changes" if the working tree was modified.
func vcsInfo(settings []debug.BuildSetting) (revision, suffix string) {
	for _, s := range settings {
		switch {
		case s.Key == "vcs.revision":
			revision = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			suffix = "+changes"
		}
	}
	return revision, suffix
}

// String formats the lines that follow the name and version in the output of a version command.
func (b Build) String() string {
	commit := b.Commit
	if commit == "" {
		commit = "not recorded"
	}
	return fmt.Sprintf("  commit      %s\n  go          %s %s\n", commit, b.Go, b.Platform)
}
