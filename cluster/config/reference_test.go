package config

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/template"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "rewrite "+referenceFile)

const referenceFile = "../../docs/reference/settings.md"

// silent lists settings that Spark reads and that are ignored without a warning. A trailing * matches any suffix.
var silent = []struct{ reason, names string }{
	{"Settings of applications and clients", "spark.cores.max spark.executor.* spark.driver.host " +
		"spark.dynamicAllocation.enabled spark.scheduler.* spark.standalone.* spark.metrics.namespace " +
		"spark.ui.actionsViaGetEnabled spark.ui.prometheus.enabled spark.log.level"},
	{"Threads and timeouts of Spark's RPC (see [Timeouts](#timeouts))", "spark.rpc.lookupTimeout " +
		"spark.rpc.connect.threads spark.rpc.io.* spark.rpc.netty.*"},
	{"Details of rejected features", "spark.admin.acls* spark.modify.acls* " +
		"spark.ui.view.acls* spark.user.groups.mapping spark.<class>.param.<k>"},
	{"Passed on to the shuffle service, like all other properties", "spark.shuffle.service.db.* " +
		"spark.shuffle.service.removeShuffle"},
	{"Variables for JVMs, which a worker only passes on", "SPARK_DAEMON_MEMORY SPARK_DAEMON_CLASSPATH " +
		"SPARK_DIST_CLASSPATH SPARK_SHUFFLE_OPTS SPARK_EXECUTOR_OPTS HADOOP_CONF_DIR"},
}

func code(names ...string) string { return "`" + strings.Join(names, "`, `") + "`" }

// documentedDefault returns the default of s, which another of the settings for the same field may declare.
func documentedDefault(s setting, settings []setting) (text string, literal bool) {
	for _, other := range settings {
		switch {
		case other.field.ptr != s.field.ptr:
			continue
		case other.defDoc != "":
			return other.defDoc, false
		case other.def == unlimited:
			return "unlimited", false
		case other.def != "":
			return other.def, true
		}
	}
	return "none", false
}

// flagLinks holds the pages that explain a flag.
var flagLinks = map[string]string{"forward": "../operations/applications.md#one-address"}

// flagRows renders the flags that are not in the table of properties or of TLS. The template describes those that are
// only flags.
func flagRows(settings []setting) string {
	var rows strings.Builder
	for _, s := range settings {
		onlyFlag := s.key == "" && s.env == "" && s.defDoc == ""
		if s.flag == "" || s.doc != "" || onlyFlag || slices.Contains(keysOf(new(Config).tlsSettings()), s.key) {
			continue
		}
		name := code("--" + s.flag)
		if link, ok := flagLinks[s.flag]; ok {
			name = "[" + name + "](" + link + ")"
		}
		def, _ := documentedDefault(s, settings)
		fmt.Fprintf(&rows, "| %s | %s | %s |\n", name, nameCells(s), def)
	}
	return rows.String()
}

// nameCells renders the variable and the property of a setting.
func nameCells(s setting) string { return strings.ReplaceAll(code(s.env)+" | "+code(s.key), "``", "") }

// propertyTable renders the settings that have a doc. It shows the allowed values where the default does not make them
// obvious.
func propertyTable(t *testing.T, settings []setting) string {
	t.Helper()
	obvious := []string{"", boolean.allowed, anyInt.allowed, nonNegative.allowed, positive.allowed, portCount.allowed,
		timeout.allowed, byteSize.allowed, messageSize.allowed}
	table := "| Property | Default | Meaning |\n|---|---|---|\n"
	for _, s := range settings {
		if s.doc == "" {
			if s.key != "" && s.flag == "" {
				t.Errorf("%s is read but not documented", s.key)
			}
			continue
		}
		meaning := s.doc
		if s.flag != "" {
			meaning = "Flag " + code("--"+s.flag) + ". " + meaning
		} else if !slices.Contains(obvious, s.field.allowed) {
			meaning += " Must be " + s.field.allowed + "."
		}
		def, literal := documentedDefault(s, settings)
		if literal {
			def = code(strings.ReplaceAll(def, "|", `\|`))
		}
		table += fmt.Sprintf("| `%s` | %s | %s |\n", s.key, def, meaning)
	}
	return table
}

// warnedList renders a list of ignored properties, grouped by reason.
func warnedList(reasons map[string]string) string {
	byReason := map[string][]string{}
	for _, key := range slices.Sorted(maps.Keys(reasons)) {
		byReason[reasons[key]] = append(byReason[reasons[key]], key)
	}
	var lines []string
	for reason, keys := range byReason {
		lines = append(lines, fmt.Sprintf("- %s: %s.\n", code(keys...), reason))
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

func generateReference(t *testing.T) string {
	t.Helper()
	master, worker := new(Config).settings(), new(Worker).settings()
	var workerOnly, shared []setting
	for _, s := range worker {
		if s.doc != "" && slices.ContainsFunc(master, func(m setting) bool { return m.key == s.key && m.doc == s.doc }) {
			shared = append(shared, s)
		} else {
			workerOnly = append(workerOnly, s)
		}
	}
	var tlsRows []map[string]string
	for _, s := range new(Config).tlsSettings() {
		tlsRows = append(tlsRows, map[string]string{"Flag": s.flag, "Env": s.env, "Property": s.key, "Help": s.help})
	}
	var silentRows []map[string]string
	for _, group := range silent {
		silentRows = append(silentRows,
			map[string]string{"Reason": group.reason, "Names": code(strings.Fields(group.names)...)})
	}
	tmpl, err := template.New("settings.md.tmpl").Option("missingkey=error").ParseFiles("testdata/settings.md.tmpl")
	require.NoError(t, err)
	warned := maps.Clone(noEffect)
	maps.Copy(warned, workerNoEffect)
	maps.Copy(warned, sharedNoEffect)
	var out strings.Builder
	err = tmpl.Execute(&out, map[string]any{
		"MasterFlags": flagRows(master), "MasterTable": propertyTable(t, master), "Cluster": nameCells(clusterNames),
		"WorkerFlags": flagRows(worker), "WorkerTable": propertyTable(t, workerOnly), "Shared": code(keysOf(shared)...),
		"LogLevels": strings.Join(logLevels, ", "), "TLS": tlsRows, "TLSExample": tlsRows[len(tlsRows)-1],
		"SecurityTable":  propertyTable(t, new(SparkSecurity).settings()),
		"SSLVariables":   code(slices.Sorted(maps.Values(sslPasswordVariables))...),
		"RejectedIfTrue": warnedList(rejectedIfTrue), "RejectedIfSet": warnedList(rejectedIfSet),
		"Warned": warnedList(warned), "Silent": silentRows, "WebDifferences": webDifferenceRows(),
	})
	require.NoError(t, err)
	return out.String()
}

func TestReference(t *testing.T) {
	want := generateReference(t)
	if *update {
		require.NoError(t, os.WriteFile(referenceFile, []byte(want), 0o644))
	}
	got, err := os.ReadFile(referenceFile)
	require.NoError(t, err)
	if diff := cmp.Diff(string(got), want); diff != "" {
		t.Errorf("%s is out of date; run go test ./cluster/config -run Reference -update\n%s", referenceFile, diff)
	}
}

// Setting a property to its documented default must not change the default configuration.
func TestDocumentedDefaults(t *testing.T) {
	master, worker := Default(), defaultWorker("4.3.0")
	for _, settings := range [][]setting{master.allSettings(), worker.settings()} {
		for _, s := range settings {
			def, literal := documentedDefault(s, settings)
			if !literal {
				continue
			}
			err := s.field.set(s.key, def)
			require.NoError(t, err, "default of %s", s.name())
			require.Equal(t, Default(), master, "%s is not the default of %s", def, s.name())
			require.Equal(t, defaultWorker("4.3.0"), worker, "%s is not the default of %s", def, s.name())
		}
	}
}

// The parser of a property does not see a flag that is a number or a duration, so only valid can check its range.
func TestDeclarationsAreComplete(t *testing.T) {
	for _, s := range append(new(Config).settings(), new(Worker).settings()...) {
		if (s.flag == "") != (s.help == "") {
			t.Errorf("%s: a flag needs help, and help needs a flag", s.name())
		}
		switch s.field.value().(type) {
		case int, time.Duration:
			if s.flag != "" && s.valid == nil {
				t.Errorf("--%s has no valid function", s.flag)
			}
		}
	}
}

// Every setting that Spark's master or worker reads must appear in the reference, by name or by pattern.
func TestEverySparkSettingIsDocumented(t *testing.T) {
	documented := regexp.MustCompile("`([\\w.<>*]+)`").FindAllStringSubmatch(generateReference(t), -1)
	for file, atLeast := range map[string]int{"spark_settings.txt": 120, "spark_worker_settings.txt": 90} {
		data, err := os.ReadFile("testdata/" + file)
		require.NoError(t, err)
		names := regexp.MustCompile(`(?m)^[^#\s]+`).FindAllString(string(data), -1)
		assert.GreaterOrEqual(t, len(names), atLeast, file)
		for _, name := range names {
			assert.True(t, slices.ContainsFunc(documented, func(match []string) bool {
				prefix, isPattern := strings.CutSuffix(match[1], "*")
				return name == match[1] || isPattern && strings.HasPrefix(name, prefix)
			}), "%s of %s is not in the reference", name, file)
		}
	}
}

func TestSilentSettingsProduceNoWarning(t *testing.T) {
	file := "spark.deploy.spreadOut true\nspark.master.ui.title x\nspark.ui.killEnabled true\nspark.rpc.askTimeout 1\n"
	read := slices.Concat(masterKeys(), keysOf(new(Worker).settings()))
	for _, group := range silent {
		for _, name := range strings.Fields(group.names) {
			assert.NotContains(t, read, name, "%s is documented as ignored but is read", name)
			if strings.HasPrefix(name, "spark.") {
				file += name + " 1\n"
			}
		}
	}
	files := map[string]string{"/f": file}
	assert.Empty(t, (world{files: files, flags: Flags{FlagPropertiesFile: "/f"}}).mustLoad(t).Warnings,
		"master warnings")
	_, warnings := (workerWorld{files: files,
		flags: Flags{FlagPropertiesFile: "/f"}}).mustLoad(t)
	assert.Empty(t, warnings, "worker warnings")
}
