package launcher

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"raftmaster/cluster/internal/words"
)

const maxJavaOptsBytes = 1 << 20

// javaOptsFile returns the options for all processes from the java-opts file. It ignores a missing or non-regular file
// (AbstractCommandBuilder.buildJavaCommand).
func javaOptsFile(confDir string) (options []string, err error) {
	path := filepath.Join(confDir, "java-opts")
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read java-opts: %w", err)
	}
	if !info.Mode().IsRegular() {
		return nil, nil
	}
	text, err := readBounded(path, maxJavaOptsBytes)
	if err != nil {
		return nil, fmt.Errorf("read java-opts: %w", err)
	}
	lines := strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' || r == '\r' })
	for _, line := range lines {
		found, err := words.Split(line)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		options = append(options, found...)
	}
	return options, nil
}

// readBounded reads a whole file of at most limit bytes.
func readBounded(path string, limit int64) (text []byte, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err = io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(text)) > limit {
		return nil, fmt.Errorf("%s has more than %d bytes", path, limit)
	}
	return text, nil
}
