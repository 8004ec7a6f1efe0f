package master

import (
	"maps"
	"os"
	"slices"
	"strings"

	"raftmaster/transport/web/masterui"
)

// environment returns the settings in force, the given properties and the variables with one of the prefixes, with
// secrets redacted.
func (s *Server) environment(prefixes []string) []masterui.EnvironmentSection {
	var settings, properties, variables []masterui.EnvironmentRow
	add := func(rows *[]masterui.EnvironmentRow, name, value, source string) {
		shown := s.redactor.Value(name, value)
		// No flag takes a secret, although --token-file looks like one. The pattern for secrets matches itself.
		if strings.HasPrefix(name, "--") || name == "spark.redaction.regex" {
			shown = s.redactor.Text(value)
		}
		*rows = append(*rows, masterui.EnvironmentRow{Name: name, Value: shown, Source: source})
	}
	for _, e := range s.cfg.Effective() {
		add(&settings, e.Name, e.Value, e.Source)
	}
	if level := s.levels.LogLevel(); level.Level != level.Configured {
		add(&settings, "log level at present", level.Level, "raftctl")
	}
	for _, name := range slices.Sorted(maps.Keys(s.cfg.Properties)) {
		add(&properties, name, s.cfg.Properties[name], s.cfg.SourceOf(name))
	}
	for _, v := range masterui.VisibleVariables(slices.Sorted(slices.Values(os.Environ())), prefixes) {
		add(&variables, v.Name, v.Value, "")
	}
	return []masterui.EnvironmentSection{
		{Title: "Settings in force", Rows: settings},
		{Title: "Spark properties", Rows: properties},
		{Title: "Environment variables", Rows: variables},
	}
}

func (s *Server) environmentPage() []masterui.EnvironmentSection {
	return s.environment(s.cfg.UI.VisibleEnvVarPrefixes)
}
