package realspark

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Patch replaces the only match of a regular expression in the non-test files of a package.
type Patch struct {
	// Dir is the package's directory, relative to the module's root.
	Dir     string
	Pattern string
	// Replacement may refer to the match as $0.
	Replacement string
}

// BuildPatched is like Build for the source with the given patches. The source tree is not changed.
func BuildPatched(dir string, patches []Patch) (Programs, error) {
	sources, err := ApplyPatches(patches)
	if err != nil {
		return Programs{}, err
	}
	replace := map[string]string{}
	for path, text := range sources {
		replace[path] = filepath.Join(dir, fmt.Sprint("source", len(replace)))
		if err := os.WriteFile(replace[path], []byte(text), 0o644); err != nil {
			return Programs{}, err
		}
	}
	data, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return Programs{}, err
	}
	overlay := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(overlay, data, 0o644); err != nil {
		return Programs{}, err
	}
	return Build(dir, "-overlay", overlay, "-ldflags=-s -w")
}

// ApplyPatches returns the new text of the patched files by their absolute paths.
func ApplyPatches(patches []Patch) (map[string]string, error) {
	root, err := ModuleRoot()
	if err != nil {
		return nil, err
	}
	patched := map[string]string{}
	for _, p := range patches {
		paths, err := filepath.Glob(filepath.Join(root, p.Dir, "*.go"))
		if err != nil {
			return nil, err
		}
		pattern, matches := regexp.MustCompile(p.Pattern), 0
		for _, path := range paths {
			text, ok := patched[path]
			if !ok {
				data, err := os.ReadFile(path)
				if err != nil {
					return nil, err
				}
				text = string(data)
			}
			if n := len(pattern.FindAllString(text, -1)); n > 0 && !strings.HasSuffix(path, "_test.go") {
				patched[path], matches = pattern.ReplaceAllString(text, p.Replacement), matches+n
			}
		}
		if matches != 1 {
			return nil, fmt.Errorf("patch %s: %q has %d matches, want 1; update the patch", p.Dir, p.Pattern, matches)
		}
	}
	return patched, nil
}
