package main

import (
	"bytes"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"text/template"

	"raftmaster/cluster/disk"
)

const (
	// originalSuffix names Spark's bin/spark-class while the shim takes its place. The script must stay in bin, because
	// it finds its siblings through $0.
	originalSuffix = ".before-raftmaster"
	// checksumPrefix starts the last line of a shim. The checksum shows whether the file has been edited.
	checksumPrefix = "# raftmaster checksum: "
)

//go:embed spark-class.tmpl
var shimTemplate string

// shim is the script that replaces bin/spark-class.
type shim struct {
	Program string // absolute path of raftmaster
	Release string // of Spark
	Worker  bool
}

func (s shim) render() ([]byte, error) {
	var script bytes.Buffer
	err := template.Must(template.New("").Funcs(template.FuncMap{"quote": shellQuote}).Parse(shimTemplate)).
		Execute(&script, struct {
			shim
			Original, ProcessName string
		}{s, "spark-class" + originalSuffix, daemonName})
	return withChecksum(script.Bytes()), err
}

func shellQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

func withChecksum(script []byte) []byte {
	return fmt.Appendf(bytes.Clone(script), "%s%x\n", checksumPrefix, sha256.Sum256(script))
}

// sparkClass is the state of an installation's bin/spark-class. Every change leaves a working script at path.
type sparkClass struct {
	path, originalPath  string
	content, original   []byte
	isShim, hasOriginal bool
	out                 io.Writer // receives one line for each change
}

func openSparkClass(home string, out io.Writer) (c *sparkClass, err error) {
	path := filepath.Join(home, "bin", "spark-class")
	c = &sparkClass{path: path, originalPath: path + originalSuffix, out: out}
	c.content, err = os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%s is not a usable Spark installation: %w", home, err)
	}
	c.original, err = os.ReadFile(c.originalPath)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	c.hasOriginal = err == nil
	var script []byte
	script, _, c.isShim = bytes.Cut(c.content, []byte(checksumPrefix))
	switch {
	case c.isShim && !c.hasOriginal:
		return nil, fmt.Errorf("%s is missing: restore %s from Spark's archive", c.originalPath, path)
	case c.isShim && !bytes.Equal(c.content, withChecksum(script)):
		return nil, fmt.Errorf("%s was edited after raftmaster install: move your changes to spark-env.sh, "+
			"then replace it with %s", path, c.originalPath)
	}
	return c, nil
}

// replacesWorker reports whether the script was a shim for the worker too when it was opened.
func (c *sparkClass) replacesWorker() bool {
	return bytes.Contains(c.content, []byte(workerClass))
}

// install puts script in the place of Spark's.
func (c *sparkClass) install(script []byte) error {
	if bytes.Equal(c.content, script) {
		fmt.Fprintf(c.out, "%s is up to date.\n", c.path)
		return nil
	}
	if !c.isShim {
		if err := c.dropStaleOriginal(); err != nil {
			return err
		}
		// A link keeps the owner, mode and times, and also preserves a symbolic link.
		if err := os.Link(c.path, c.originalPath); err != nil {
			return fmt.Errorf("keep Spark's script: %w", err)
		}
		fmt.Fprintf(c.out, "Kept Spark's script as %s.\n", c.originalPath)
	}
	// The replacement is atomic, so that a shell that is reading the old script is not disturbed.
	if err := disk.WriteFile(c.path, script, 0o755); err != nil {
		return err
	}
	fmt.Fprintf(c.out, "Wrote %s.\n", c.path)
	return nil
}

// undo puts Spark's script back.
func (c *sparkClass) undo() error {
	if !c.isShim {
		fmt.Fprintf(c.out, "%s does not run raftmaster, and stays as it is.\n", c.path)
		return c.dropStaleOriginal()
	}
	if err := os.Rename(c.originalPath, c.path); err != nil {
		return err
	}
	fmt.Fprintf(c.out, "Restored %s.\nRunning daemons are unchanged; the next start runs Spark's, whose master "+
		"kills the running jobs unless you follow docs/operations/migrate.md#switch-back\n", c.path)
	return nil
}

// dropStaleOriginal clears originalPath after an interrupted install, or after an upgrade has overwritten the shim. A
// script that differs from the current one may be the only copy, so it is renamed.
func (c *sparkClass) dropStaleOriginal() error {
	switch {
	case !c.hasOriginal:
		return nil
	case bytes.Equal(c.original, c.content):
		return os.Remove(c.originalPath)
	}
	kept := fmt.Sprintf("%s.%.6x", c.originalPath, sha256.Sum256(c.original))
	if err := os.Rename(c.originalPath, kept); err != nil {
		return err
	}
	fmt.Fprintf(c.out, "%s was replaced after the last install, as by an upgrade of Spark. "+
		"The earlier script is now %s, and is no longer used.\n", c.path, kept)
	return nil
}
