package config

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
)

// sources lists the values of Effective.Source in order of precedence. A -D option counts as the environment.
var sources = []string{"default", "file", "environment", "flag"}

// Indexes of sources.
const (
	fromFile = iota + 1
	fromEnvironment
	fromFlag
)

// Effective is a setting in force. Its value is not redacted, but never holds a secret of SparkSecurity.
type Effective struct {
	// Name lists the flag, variables and properties that set the value.
	Name, Value string
	// Source is default, file, environment or flag.
	Source string
}

// input is one way to set a field of Config. Its names are optional.
type input struct {
	field any // a pointer
	flag  string
	given bool // the flag is on the command line
	option
}

// inputs lists the flags, variables and properties of a master.
func (c *Config) inputs(f Flags) []input {
	all := []input{
		{new(c.ClusterURL()), "cluster", f.Cluster != nil, optCluster},
		{&c.Host, "host", f.Host != nil, optHost},
		{&c.Host, "", false, option{env: envLocalHost}},
		{&c.Host, "", false, option{env: envLocalIP}},
		{&c.AdvertiseHost, "advertise-host", f.AdvertiseHost != nil, optAdvertiseHost},
		{&c.PublicHost, "", false, option{env: envPublicDNS}},
		{&c.WebUIHost, "", false, option{env: envLocalIP}},
		{&c.Port, "port", f.Port != nil, optPort},
		{&c.WebUIPort, "webui-port", f.WebUIPort != nil && *f.WebUIPort == c.WebUIPort, optWebUIPort},
		{&c.RESTPort, "rest-port", f.RESTPort != nil, optRESTPort},
		{&c.PropertiesFile, "properties-file", f.PropertiesFile != nil, option{env: envConfDir}},
		{&c.DataDir, "data-dir", f.DataDir != nil, optDataDir},
		{&c.FailoverTimeout, "failover-timeout", f.FailoverTimeout != nil, option{}},
		{&c.Forward, "forward", f.Forward != nil, optForward},
		{&c.AwaitRestore, "await-restore", f.AwaitRestore != nil, optAwaitRestore},
		{&c.EnableDrills, "enable-drills", f.EnableDrills, option{}},
		{&c.LogLevel, "log-level", f.LogLevel != nil, optLogLevel},
		{&c.LogJSON, "log-json", f.LogJSON != nil, option{}},
		{&c.Snapshots.Dir, "snapshot-dir", f.Snapshots.Dir != nil, optSnapshotDir},
		{&c.Snapshots.Interval, "snapshot-interval", f.Snapshots.Interval != nil, option{}},
		{&c.Snapshots.Keep, "snapshot-keep", f.Snapshots.Keep != nil, option{}},
		{&c.Snapshots.MaxAge, "snapshot-max-age", f.Snapshots.MaxAge != nil, option{}},
		{&c.AdminTokenFile, "token-file", f.AdminTokenFile != nil, optTokenFile},
	}
	for i, field := range c.tlsFields() {
		s := SecuritySettings[i]
		all = append(all, input{field, s.Flag, f.Security[s.Flag] != "", option{s.Property, s.Env}})
	}
	for _, s := range append(c.settings(), c.Security.settings()...) {
		all = append(all, input{field: s.field, option: option{key: s.key}})
	}
	return all
}

// recordSources notes the flags, variables and properties that are set.
func (l *masterLoader) recordSources() {
	set := map[string]int{}
	for key := range l.properties {
		set[key] = fromFile
	}
	for key := range l.options {
		set[key] = fromEnvironment
	}
	for _, in := range l.cfg.inputs(l.Flags) {
		if in.given {
			set[in.flag] = fromFlag
		}
		if l.env(in.env) != "" {
			set[in.env] = fromEnvironment
		}
	}
	l.cfg.sources = set
}

// SourceOf returns the Effective.Source of a property.
func (c *Config) SourceOf(key string) string { return sources[c.sources[key]] }

// Effective returns the settings in force, those with a flag first.
func (c *Config) Effective() (out []Effective) {
	for rest := c.inputs(Flags{}); len(rest) > 0; {
		field, source := rest[0].field, 0
		var names []string
		rest = slices.DeleteFunc(rest, func(in input) bool {
			if in.field == field {
				names = append(names, strings.TrimRight("--"+in.flag, "-"), in.env, in.key)
				source = max(source, c.sources[in.flag], c.sources[in.env], c.sources[in.key])
			}
			return in.field == field
		})
		value := reflect.ValueOf(field).Elem().Interface()
		switch {
		case value == math.MaxInt32:
			value = "unlimited"
		case field == &c.MessageMaxBytes:
			value = c.MessageMaxBytes >> 20
		}
		name := strings.Join(strings.Fields(strings.Join(names, " ")), ", ")
		out = append(out, Effective{name, fmt.Sprint(value), sources[source]})
	}
	return out
}
