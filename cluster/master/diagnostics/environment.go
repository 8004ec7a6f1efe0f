package diagnostics

import (
	"maps"
	"os"
	"slices"
	"strings"

	"raftmaster/cluster/config"
	"raftmaster/cluster/security/redact"
	"raftmaster/transport/web/masterui"
)

// debugVariables holds the prefixes of the environment variables that affect a master.
var debugVariables = []string{
	"SPARK_", "RAFTMASTER_", "GOMAXPROCS", "GOMEMLIMIT", "GOGC", "GODEBUG", "TZ", "STATE_DIRECTORY",
}

// Environment shows the configuration of a master. For keys and tokens it holds only the file paths.
type Environment struct {
	Config   config.Config
	Redactor *redact.Redactor
	Levels   *LogLevels
}

// Page returns the sections of the console's environment page.
func (e Environment) Page() []masterui.EnvironmentSection {
	return []masterui.EnvironmentSection{
		{Title: "Settings in force", Rows: e.settings()},
		{Title: "Spark properties", Rows: e.properties()},
		{Title: "Environment variables", Rows: e.variables(e.Config.UI.VisibleEnvVarPrefixes)},
	}
}

// debugConfig returns the part "config" of a debug bundle.
func (e Environment) debugConfig() map[string]any {
	return map[string]any{
		"settings":    e.settings(),
		"properties":  e.properties(),
		"environment": e.variables(debugVariables),
		"warnings":    e.Config.Warnings,
	}
}

func (e Environment) settings() []masterui.EnvironmentRow {
	var rows []masterui.EnvironmentRow
	for _, setting := range e.Config.Effective() {
		rows = append(rows, e.row(setting.Name, setting.Value, setting.Source))
	}
	if level := e.Levels.LogLevel(); level.Level != level.Configured {
		rows = append(rows, e.row("log level at present", level.Level, "raftctl"))
	}
	return rows
}

func (e Environment) properties() []masterui.EnvironmentRow {
	var rows []masterui.EnvironmentRow
	for _, name := range slices.Sorted(maps.Keys(e.Config.Properties)) {
		rows = append(rows, e.row(name, e.Config.Properties[name], e.Config.SourceOf(name)))
	}
	return rows
}

// variables returns the environment variables with one of the prefixes.
func (e Environment) variables(prefixes []string) []masterui.EnvironmentRow {
	all := os.Environ()
	slices.Sort(all)
	var rows []masterui.EnvironmentRow
	for _, v := range masterui.VisibleVariables(all, prefixes) {
		rows = append(rows, e.row(v.Name, v.Value, ""))
	}
	return rows
}

func (e Environment) row(name, value, source string) masterui.EnvironmentRow {
	shown := e.Redactor.Value(name, value)
	// No flag takes a secret, although --token-file looks like one. The pattern for secrets matches itself.
	if strings.HasPrefix(name, "--") || name == "spark.redaction.regex" {
		shown = e.Redactor.Text(value)
	}
	return masterui.EnvironmentRow{Name: name, Value: shown, Source: source}
}
