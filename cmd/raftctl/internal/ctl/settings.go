package ctl

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/magiconair/properties"
	"github.com/spf13/cobra"

	"raftmaster/cluster/config"
	"raftmaster/cmd/internal/cli"
)

const maxConfigBytes = 1 << 20

// settings are the global flags that the environment and the configuration file can set; the value is true for a path.
// --insecure is not among them, so that it cannot stay on unnoticed.
var settings = map[string]bool{
	"endpoints": false, "output": false, "timeout": false, "server-name": false,
	"token-file": true, "properties-file": true, "cacert": true, "cert": true, "key": true,
}

// applySettings fills each global flag that was not given from its variable, or else from the configuration file.
func (e *Env) applySettings(cmd *cobra.Command) error {
	path, file, err := e.readConfig()
	if err != nil {
		return fmt.Errorf("configuration file %s: %w", path, err)
	}
	for name := range settings {
		flag := cmd.Flag(name)
		source := "RAFTCTL_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
		value := e.envVar(source)
		if value == "" {
			source = path
			value = file[name]
		}
		// An empty value usually comes from an unset shell variable and must not select the default.
		if flag.Changed && strings.TrimSpace(flag.Value.String()) == "" {
			return fmt.Errorf("--%s must not be empty", name)
		}
		if !flag.Changed && value != "" {
			if err := cmd.Flags().Set(name, value); err != nil {
				return fmt.Errorf("%s: %w", source, cli.PlainFlagError(err))
			}
		}
	}
	return nil
}

// readConfig returns the path and the settings of the configuration file. Only a file that was named must exist.
func (e *Env) readConfig() (path string, file map[string]string, err error) {
	path = e.configFile
	if path == "" {
		path = e.envVar("RAFTCTL_CONFIG")
	}
	if path != "" {
		file, err = e.parseConfig(path)
		return path, file, err
	}
	for i, path := range e.ConfigFiles {
		file, err := e.parseConfig(path)
		// The last file is the system's, which is readable only by the users who may read its token.
		isForOthers := i == len(e.ConfigFiles)-1 && errors.Is(err, fs.ErrPermission)
		if !errors.Is(err, fs.ErrNotExist) && !isForOthers {
			return path, file, err
		}
	}
	return "", nil, nil
}

// parseConfig reads a properties file, and resolves its paths against its directory or, after "~/", the home directory.
func (e *Env) parseConfig(path string) (map[string]string, error) {
	data, err := config.ReadFileSoon(path, maxConfigBytes, false)
	if err != nil {
		return nil, err
	}
	parsed, err := (&properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}).LoadBytes(data)
	if err != nil {
		return nil, err
	}
	file := parsed.Map()
	for key, value := range file {
		isPath, known := settings[key]
		value = strings.TrimSpace(value)
		switch {
		case value == "": // the line is not shown, because it may be a token
			return nil, errors.New(`each line must have the form "key = value"`)
		case !known:
			return nil, fmt.Errorf("unknown key %q: expected %s", key, List(slices.Sorted(maps.Keys(settings))))
		case isPath && strings.HasPrefix(value, "~/"):
			value = e.HomeDir() + value[1:]
		case isPath && !filepath.IsAbs(value):
			value = filepath.Join(filepath.Dir(path), value)
		}
		file[key] = value
	}
	return file, nil
}
