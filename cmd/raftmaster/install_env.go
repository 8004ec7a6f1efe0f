package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"raftmaster/cluster/disk"
)

// The lines around the settings that install keeps in spark-env.sh.
const (
	blockStart = "# Written by raftmaster install, and removed by raftmaster install --undo.\n"
	blockEnd   = "# End of raftmaster's settings.\n"
)

// envFile is an installation's spark-env.sh. install owns one block of it, which includes the newline before
// blockStart. That newline is missing only if install has created the file.
type envFile struct {
	path    string
	info    fs.FileInfo       // nil if the file does not exist
	content string            // as it was read
	rest    string            // without the block
	block   map[string]string // the block's lines, by the variable that they set
	foreign bool              // the file exists without install too
	out     io.Writer         // receives one line for each change
}

func openEnvFile(path string, out io.Writer) (*envFile, error) {
	f := &envFile{path: path, block: map[string]string{}, out: out}
	target, err := filepath.EvalSymlinks(path) // A link stays a link.
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	if err != nil {
		return nil, err
	}
	f.path = target
	f.info, err = os.Stat(target)
	if err != nil {
		return nil, err
	}
	data, err := os.ReadFile(target)
	if err != nil {
		return nil, err
	}
	return f, f.parse(string(data))
}

func (f *envFile) parse(content string) error {
	f.content = content
	before, block, found := strings.Cut(content, blockStart)
	block, after, ended := strings.Cut(block, blockEnd)
	if found && !ended {
		return fmt.Errorf("%s lacks the line %q: add it after raftmaster's settings",
			f.path, strings.TrimSpace(blockEnd))
	}
	f.foreign = !found || before != "" || after != ""
	mustEndLine := after != "" && !strings.HasSuffix(before, "\n\n")
	if found && !mustEndLine {
		before = strings.TrimSuffix(before, "\n")
	}
	f.rest = before + after
	for line := range strings.Lines(block) {
		name, _, _ := strings.Cut(strings.TrimPrefix(line, "export "), "=")
		f.block[name] = line
	}
	return nil
}

// set assigns the variables in the block and keeps its others. The block goes to the end of the file, where no line of
// the operator's overrides it.
func (f *envFile) set(settings map[string]string) error {
	for name, value := range settings {
		f.block[name] = "export " + name + "=" + shellQuote(value) + "\n"
	}
	var text strings.Builder
	if f.foreign {
		text.WriteString(f.rest + "\n")
	}
	text.WriteString(blockStart)
	for _, name := range slices.Sorted(maps.Keys(f.block)) {
		text.WriteString(f.block[name])
	}
	text.WriteString(blockEnd)
	if text.String() == f.content {
		fmt.Fprintf(f.out, "%s is up to date.\n", f.path)
		return nil
	}
	if err := f.write(text.String()); err != nil {
		return fmt.Errorf("write %s: %w", f.path, err)
	}
	fmt.Fprintf(f.out, "Set %s in %s.\n", strings.Join(slices.Sorted(maps.Keys(settings)), ", "), f.path)
	return nil
}

// undo removes the block, and the file if there is nothing else to it.
func (f *envFile) undo() error {
	if f.rest == f.content {
		return nil
	}
	var err error
	if f.foreign {
		err = f.write(f.rest)
	} else {
		err = os.Remove(f.path)
	}
	if err != nil {
		return fmt.Errorf("remove raftmaster's settings from %s: %w", f.path, err)
	}
	fmt.Fprintf(f.out, "Removed raftmaster's settings from %s.\n", f.path)
	return nil
}

// write replaces the file atomically, because other machines may share it. It keeps the owner, group and mode.
func (f *envFile) write(text string) error {
	if f.info == nil {
		if err := os.MkdirAll(filepath.Dir(f.path), 0o755); err != nil {
			return err
		}
		return disk.WriteFile(f.path, []byte(text), 0o644)
	}
	owner := f.info.Sys().(*syscall.Stat_t)
	return disk.ReplaceFile(f.path, f.info.Mode().Perm(), func(file *os.File) error {
		if err := file.Chown(int(owner.Uid), int(owner.Gid)); err != nil {
			return f.explainChown(owner, err)
		}
		_, err := file.WriteString(text)
		return err
	})
}

// explainChown adds the remedy to a refusal to give the new file the owner and group of the old one. It suggests no
// particular group, because the file can hold secrets.
func (f *envFile) explainChown(owner *syscall.Stat_t, err error) error {
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	if int(owner.Uid) != os.Geteuid() {
		return &usageError{fmt.Errorf("cannot keep its owner: %w; run this as the owner of %s, or chown it",
			fs.ErrPermission, f.path)}
	}
	group := strconv.Itoa(int(owner.Gid))
	if named, err := user.LookupGroupId(group); err == nil {
		group = named.Name
	}
	return &usageError{fmt.Errorf("cannot keep its group %s: this user is not a member; use chgrp to give the file "+
		"one of this user's groups whose members may see its contents, then run this again", group)}
}
