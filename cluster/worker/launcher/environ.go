package launcher

import (
	"regexp"
	"strings"

	"raftmaster/transport/spark/sparkmsg"
)

// environ is an environment that preserves the order in which names were first set.
type environ struct {
	names  []string
	values map[string]string
}

// newEnviron parses NAME=value entries. Like the JVM, it ignores entries without "=".
func newEnviron(entries []string) *environ {
	e := &environ{names: make([]string, 0, len(entries)), values: make(map[string]string, len(entries))}
	for _, entry := range entries {
		if name, value, ok := strings.Cut(entry, "="); ok && name != "" {
			e.set(name, value)
		}
	}
	return e
}

func commandEnviron(vars []sparkmsg.EnvVar) *environ {
	e := &environ{values: make(map[string]string, len(vars))}
	for _, v := range vars {
		e.set(v.Name, v.Value)
	}
	return e
}

func (e *environ) get(name string) string { return e.values[name] }

func (e *environ) lookup(name string) (string, bool) {
	v, ok := e.values[name]
	return v, ok
}

var variableReference = regexp.MustCompile(`\$\{env:([^\s}]+)}`)

// expand replaces ${env:NAME} as Spark does in spark.ssl.*. A reference to an unset variable stays.
func (e *environ) expand(s string) string {
	return variableReference.ReplaceAllStringFunc(s, func(ref string) string {
		name := variableReference.FindStringSubmatch(ref)[1]
		if value := e.get(name); value != "" {
			return value
		}
		return ref
	})
}

func (e *environ) set(name, value string) {
	if _, known := e.values[name]; !known {
		e.names = append(e.names, name)
	}
	e.values[name] = value
}

func (e *environ) setAll(o *environ) {
	for _, name := range o.names {
		e.set(name, o.values[name])
	}
}

func (e *environ) entries() []string {
	out := make([]string, len(e.names))
	for i, name := range e.names {
		out[i] = name + "=" + e.values[name]
	}
	return out
}

// layeredEnv looks up variables as Spark's launcher does: in the command's environment first, then in the worker's. An
// empty value counts as unset (AbstractCommandBuilder.getenv).
type layeredEnv struct{ command, worker *environ }

func (e layeredEnv) get(name string) string {
	if value := e.command.get(name); value != "" {
		return value
	}
	return e.worker.get(name)
}
