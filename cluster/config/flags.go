package config

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Flags holds the flags that were given, by their name without dashes. Numbers, booleans and durations have Go's
// syntax.
type Flags map[string]string

// Names in Flags that callers need besides the command line.
const (
	// FlagPropertiesFile is the only flag that LoadClient, LoadSecurity and SparkMasterProperties read.
	FlagPropertiesFile = "properties-file"
	// ArgMasters holds a worker's positional argument, spark://a:7077,b:7077.
	ArgMasters = "MASTERS"
)

// Flag describes a flag, for the command that defines it.
type Flag struct {
	Name, Short, Help string
	// Default is an int, bool, time.Duration or string, which is also the type of the flag.
	Default any
}

// MasterFlags lists the flags that Load reads.
func MasterFlags() []Flag { return flagsOf(new(Default()).settings()) }

// WorkerFlags lists the flags that LoadWorker reads.
func WorkerFlags() []Flag { return flagsOf(defaultWorker("").settings()) }

// flagsOf lists the flags of settings, whose fields must hold the defaults.
func flagsOf(settings []setting) []Flag {
	var flags []Flag
	for _, s := range settings {
		if s.flag == "" {
			continue
		}
		flag := Flag{Name: s.flag, Short: s.short, Help: s.help, Default: s.def}
		switch value := s.field.value().(type) {
		case int, bool, time.Duration:
			flag.Default = value
		}
		flags = append(flags, flag)
	}
	return flags
}

// setFromFlag parses a flag into the field. Types other than those of Flag.Default have the syntax of the property.
func (f field) setFromFlag(name, value string) error {
	var err error
	switch dst := f.ptr.(type) {
	case *int:
		*dst, err = strconv.Atoi(value)
	case *bool:
		*dst, err = strconv.ParseBool(value)
	case *time.Duration:
		*dst, err = time.ParseDuration(value)
	default:
		return f.set(name, value)
	}
	if err != nil {
		return fmt.Errorf("--%s: %w", name, err)
	}
	return nil
}

// EmptyFlagError reports a flag with an empty value. The usual cause is an unset shell variable, and treating the flag
// as absent could start a different cluster than intended.
type EmptyFlagError struct {
	Flag string // without dashes
}

func (e *EmptyFlagError) Error() string {
	return fmt.Sprintf("--%s is empty: check for an unset shell variable, or omit the flag", e.Flag)
}

// check rejects a flag that is blank, with an *EmptyFlagError, or that none of the settings has.
func (f Flags) check(settings []setting) error {
	for _, name := range slices.Sorted(maps.Keys(f)) {
		if name == ArgMasters {
			continue // its reader has a better message
		}
		if !slices.ContainsFunc(settings, func(s setting) bool { return s.flag == name }) {
			return fmt.Errorf("unknown flag --%s", name)
		}
		if strings.TrimSpace(f[name]) == "" {
			return &EmptyFlagError{Flag: name}
		}
	}
	return nil
}
