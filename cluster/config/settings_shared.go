package config

import (
	"net/url"
	"strconv"
	"strings"
	"time"
)

// This file declares the settings that masters and workers share. Those of Spark's security are in security.go, and the
// TLS files in tls.go.

// Properties that are also named outside their declaration.
const (
	keyMessageSize     = "spark.rpc.message.maxSize"
	keyRedaction       = "spark.redaction.regex"
	keyStringRedaction = "spark.redaction.string.regex"
)

// The variables that raftmaster install sets. Workers read only EnvCluster.
const (
	EnvCluster   = "RAFTMASTER_CLUSTER"
	EnvForward   = "RAFTMASTER_FORWARD"
	EnvTokenFile = "RAFTMASTER_TOKEN_FILE"
)

// clusterNames holds the names of the list of masters, which is a flag of a master and the argument of a worker.
var clusterNames = setting{key: "spark.raftmaster.cluster", env: EnvCluster}

func propertiesFileSetting(dst *string) setting {
	return setting{
		flag: FlagPropertiesFile, fallbackEnv: []string{envConfDir}, field: bind(dst, text),
		help: "Spark properties (default: conf/spark-defaults.conf)",
	}
}

func webUIHostSetting(dst *string) setting {
	return setting{env: envLocalIP, field: bind(dst, text), def: "0.0.0.0"}
}

func workerTimeoutSetting(dst *time.Duration, doc string) setting {
	return setting{key: "spark.worker.timeout", field: bind(dst, wholeSeconds), def: "60", valid: above0(dst), doc: doc}
}

func decommissionSetting(dst *bool, doc string) setting {
	return setting{key: "spark.decommission.enabled", field: bind(dst, boolean), def: "false", doc: doc}
}

func retainedSetting(key string, dst *int, def, what string) setting {
	return setting{key: key, field: bind(dst, nonNegative), def: def, doc: "Finished " + what + " to keep."}
}

func portRetriesSetting(dst *int) setting {
	return setting{
		key: "spark.port.maxRetries", field: bind(dst, portCount), def: "16", local: true,
		doc: "Higher ports to try if a port is in use. A master with tokens, HTTPS or `JWSFilter` tries none.",
	}
}

func messageSizeSetting(dst *int) setting {
	return setting{
		key: keyMessageSize, field: bind(dst, messageSize), def: strconv.Itoa(MaxMessageBytes >> 20),
		valid: inRange(dst, 1, MaxMessageBytes),
		doc:   "Largest message from a registered peer in MiB; capped at 16.",
	}
}

func (ui *CommonUI) settings() []setting {
	return []setting{{
		key: "spark.ui.reverseProxy", field: bind(&ui.ReverseProxy, boolean), def: "false", local: true,
		doc: "Serve worker and application UIs through the master.",
	}, {
		key: "spark.ui.reverseProxyUrl", field: bind(&ui.ReverseProxyURL, text), local: true,
		doc: "External URL of the proxy.",
	}, {
		key: "spark.ui.proxyBase", env: "APPLICATION_WEB_PROXY_BASE", field: bind(&ui.ProxyBase, pathOrURL),
		read: readPropertyLast, local: true,
		doc: "Prefix of the pages at a [proxy](../operations/console.md#behind-a-proxy), " +
			"else `APPLICATION_WEB_PROXY_BASE`, else the header `X-Forwarded-Context`.",
	}, {
		key: "spark.ui.proxyRedirectUri", field: bind(&ui.ProxyRedirectURI, pathOrURL), local: true,
		doc: "Precedes that prefix in the redirects of Spark's routes.",
	}, {
		key: "spark.ui.xXssProtection", field: bind(&ui.XXSSProtection, text), def: "0", local: true,
		doc: "Value of `X-XSS-Protection`.",
	}, {
		key: "spark.ui.strictTransportSecurity", field: bind(&ui.StrictTransportSecurity, text), local: true,
		doc: "Value of `Strict-Transport-Security`, which is sent over HTTPS only.",
	}, {
		key: "spark.ui.allowFramingFrom", field: bind(&ui.AllowFramingFrom, text), local: true,
		doc: "Site that may frame the pages.",
	}, {
		key: "spark.ui.contentSecurityPolicy.enabled", field: bind(&ui.ContentSecurityPolicy, boolean), def: "true",
		local: true,
		doc:   "Send `Content-Security-Policy`.",
	}, {
		key: keyRedaction, field: bind(&ui.RedactionRegex, text), def: DefaultRedactionRegex, local: true,
		doc: "RE2 expression for values to hide. An invalid one hides all.",
	}, {
		key: keyStringRedaction, field: bind(&ui.StringRedactionRegex, text), local: true,
		doc: "RE2 expression for text to hide in logs and on pages.",
	}}
}

// sharedNoEffect maps properties of Spark's daemons that have no effect here to the reason given in the warning.
var sharedNoEffect = map[string]string{
	"spark.ui.requestHeaderSize":         "the limit is always 16 KiB",
	"spark.ui.jetty.sniHostCheckEnabled": "the Host header is not compared with the certificate",

	"spark.ui.contentSecurityPolicy.frameAncestors.enabled": "use spark.ui.allowFramingFrom",
}

var pathOrURL = textWhere("a path or a URL", func(v string) bool {
	_, err := url.Parse(v)
	return err == nil
})

var logLevels = []string{"trace", "debug", "info", "warn", "error"}

func logSettings(level *string, json *bool) []setting {
	return []setting{{
		flag: "log-level", env: "RAFTMASTER_LOG_LEVEL", key: "spark.raftmaster.log.level",
		field: bind(level, text), def: DefaultLogLevel, valid: among(level, logLevels), read: readLogLevel, local: true,
		help: "trace, debug, info, warn or error",
	}, {
		key: "spark.log.structuredLogging.enabled", field: bind(json, boolean), read: readSparkLogJSON, local: true,
		doc: "Spark's name of the next.",
	}, {
		flag: "log-json", key: "spark.raftmaster.log.json", field: bind(json, boolean), def: "false", local: true,
		help: "log JSON lines",
		doc:  "Log one JSON object per line.",
	}}
}

// readSparkLogJSON warns, because whatever collects Spark's JSON lines looks for other fields.
func readSparkLogJSON(l *loader, s setting) error {
	if err := l.readFirst(s); err != nil {
		return err
	}
	if enabled, _ := s.field.value().(bool); enabled {
		l.warn("%s: the fields are @timestamp, @level, @module and @message, not Spark's", s.key)
	}
	return nil
}

// readLogLevel accepts a level in any case. Unless one is set, it warns that Spark's logging configuration does not
// apply.
func readLogLevel(l *loader, s setting) error {
	if name, level := l.lookup(s); level != "" {
		return s.field.set(name, strings.ToLower(level))
	}
	for _, name := range []string{"log4j2.properties", "log4j2.xml", "log4j2.yaml", "log4j2.json", "log4j.properties"} {
		if _, err := l.ReadFile(l.confFile(name)); err == nil {
			l.warn("%s has no effect on this log, which goes to stderr: set %s", l.confFile(name), s.env)
		}
	}
	return nil
}
