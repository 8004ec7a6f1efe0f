package config

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// webDifferences lists the web, metrics and logging settings whose effect differs from that in Spark's daemons. example
// is a line of a properties file that shows the difference. It must produce a warning unless harmless is set.
var webDifferences = []struct {
	names, difference, example string
	harmless                   bool
}{{
	names:      "spark.ui.requestHeaderSize",
	difference: "The limit is always 16 KiB, twice Spark's default",
	example:    "spark.ui.requestHeaderSize 64k",
}, {
	names:      "spark.ui.contentSecurityPolicy.frameAncestors.enabled",
	difference: "The policy always limits framing, at most to the own site and `spark.ui.allowFramingFrom`",
	example:    "spark.ui.contentSecurityPolicy.frameAncestors.enabled false",
}, {
	names:      "spark.ui.jetty.sniHostCheckEnabled",
	difference: "The `Host` header is never compared with the certificate",
	example:    "spark.ui.jetty.sniHostCheckEnabled true",
}, {
	names:      "spark.ui.contentSecurityPolicy.enabled spark.ui.xXssProtection",
	difference: "The defaults are those of Spark 4.3, whichever release is installed",
	example:    "spark.ui.xXssProtection 1", harmless: true,
}, {
	names:      "spark.ui.xContentTypeOptions.enabled",
	difference: "`nosniff` is always sent, and every response has the right type",
	example:    "spark.ui.xContentTypeOptions.enabled false", harmless: true,
}, {
	names:      "spark.ui.showErrorStacks spark.ui.jetty.stopTimeout",
	difference: "Error pages have no stack traces, and the time to stop is fixed",
	example:    "spark.ui.showErrorStacks true", harmless: true,
}, {
	names:      "spark.driver.host",
	difference: "It is never the host in a master's web URL; `SPARK_PUBLIC_DNS` is",
	example:    "spark.driver.host driver", harmless: true,
}, {
	names:      "spark.metrics.conf spark.metrics.conf.*",
	difference: "The only sinks are the JSON and Prometheus servlets, and there are no further sources",
	example:    "spark.metrics.conf.*.sink.jmx.class org.apache.spark.metrics.sink.JmxSink",
}, {
	names: "spark.metrics.conf.*",
	difference: "Both servlets always have their usual paths, besides the configured ones. As in Spark, they also serve " +
		"the paths below. At `/metrics`, Spark's series follow raftmaster's",
	example: "spark.metrics.conf.*.sink.prometheusServlet.path /metrics", harmless: true,
}, {
	names:      "spark.metrics.staticSources.enabled",
	difference: "The series `CodeGenerator` and `HiveExternalCatalog`, which are 0 in a daemon, are always served",
	example:    "spark.metrics.staticSources.enabled true", harmless: true,
}, {
	names:      "spark.log.structuredLogging.enabled",
	difference: "The fields are `@timestamp`, `@level`, `@module` and `@message`, not `ts`, `level`, `logger` and `msg`",
	example:    "spark.log.structuredLogging.enabled true",
}, {
	names:      "SPARK_LOG_DIR",
	difference: "Spark's scripts put the log there. A daemon's page shows its own log without this variable",
	harmless:   true,
}}

func webDifferenceRows() (rows []map[string]string) {
	for _, d := range webDifferences {
		row := map[string]string{"Names": code(strings.Fields(d.names)...), "Difference": d.difference, "Warning": "yes"}
		if d.harmless {
			row["Warning"] = "no"
		}
		rows = append(rows, row)
	}
	return rows
}

func TestWebDifferencesWarnUnlessHarmless(t *testing.T) {
	for _, d := range webDifferences {
		files, flags := map[string]string{"/f": d.example}, Flags{FlagPropertiesFile: "/f"}
		master := world{files: files, flags: flags}.mustLoad(t).Warnings
		_, worker := workerWorld{files: files, flags: flags}.mustLoad(t)
		want := 1
		if d.harmless {
			want = 0
		}
		assert.Len(t, master, want, d.example)
		assert.Len(t, worker, want, d.example)
	}
}

// Each of these settings of Spark's is read, rejected, for applications only, or a listed difference.
func TestEveryWebSettingIsAccountedFor(t *testing.T) {
	known := slices.Concat(masterKeys(), keysOf(new(Worker).settings()))
	for _, d := range webDifferences {
		known = append(known, strings.Fields(d.names)...)
	}
	for _, group := range silent {
		known = append(known, strings.Fields(group.names)...)
	}
	subject := regexp.MustCompile(`(?m)^spark\.(\w+\.)?(ui|metrics|logs?)\.\S+`)
	for _, file := range []string{"spark_settings.txt", "spark_worker_settings.txt"} {
		data, err := os.ReadFile("testdata/" + file)
		require.NoError(t, err)
		names := subject.FindAllString(string(data), -1)
		assert.GreaterOrEqual(t, len(names), 25, "such settings in %s", file)
		for _, name := range names {
			covers := func(k string) bool {
				prefix, isPattern := strings.CutSuffix(k, "*")
				return name == k || isPattern && strings.HasPrefix(name, prefix)
			}
			assert.True(t, slices.ContainsFunc(known, covers), "%s of %s is neither read nor listed", name, file)
		}
	}
}

func TestProxyBase(t *testing.T) {
	env := map[string]string{"APPLICATION_WEB_PROXY_BASE": "/variable"}
	for line, want := range map[string]string{"": "/variable", "spark.ui.proxyBase /property": "/property"} {
		files, flags := map[string]string{"/f": line}, Flags{FlagPropertiesFile: "/f"}
		master := world{env: env, files: files, flags: flags}.mustLoad(t)
		worker, _ := workerWorld{env: env, files: files, flags: flags}.mustLoad(t)
		assert.Equal(t, want, master.UI.ProxyBase, "%q", line)
		assert.Equal(t, want, worker.UI.ProxyBase, "%q", line)
	}
}
