package config

import (
	"errors"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
)

const keyMetrics = "spark.metrics.conf"

// metricsClass matches the property that enables a sink or a source: INSTANCE.sink.NAME.class.
var metricsClass = regexp.MustCompile(`^([^.]+)\.(sink|source)\.([^.]+)\.class$`)

// metricsPaths reads the configuration of Spark's metrics system (metrics/MetricsConfig.scala) for the given instances.
// It returns the paths of the servlets, each mapped to the built-in route with the same content, and warns about all
// other sinks and sources.
func (l *loader) metricsPaths(instances ...string) map[string]string {
	name := l.properties[keyMetrics]
	if name == "" {
		name = l.confFile("metrics.properties")
	}
	file, err := l.parseFile(name)
	if err != nil && (l.properties[keyMetrics] != "" || !errors.Is(err, fs.ErrNotExist)) {
		l.warn("%s has no effect: %v", keyMetrics, err) // Spark also starts without it
	}
	values := map[string]string{}
	maps.Copy(values, file)
	for key, value := range l.properties {
		if rest, ok := strings.CutPrefix(key, keyMetrics+"."); ok {
			values[rest] = value
		}
	}
	for key := range values {
		m := metricsClass.FindStringSubmatch(key)
		if m == nil {
			continue
		}
		ours := m[1] == "*" || slices.Contains(instances, m[1])
		servlet := m[3] == "servlet" || m[3] == "prometheusServlet" // Spark recognizes them by these names
		if !ours || servlet {
			continue
		}
		if _, ok := file[key]; ok {
			key = name + ": " + key
		} else {
			key = keyMetrics + "." + key
		}
		l.warn("%s has no effect on this process: metrics are served only over HTTP; scrape /metrics", key)
	}
	return servletPaths(values, instances)
}

// servletPaths returns the result of metricsPaths for the properties of the metrics system.
func servletPaths(values map[string]string, instances []string) map[string]string {
	paths := map[string]string{}
	add := func(path, route string) {
		path = strings.Trim(path, "/ \t")
		if path != "" {
			paths["/"+path] = route
		}
	}
	for _, instance := range slices.Backward(instances) { // the first instance wins a path that several share
		prometheus := values[instance+".sink.prometheusServlet.path"]
		if prometheus == "" {
			prometheus = values["*.sink.prometheusServlet.path"]
		}
		json := values[instance+".sink.servlet.path"]
		route := "/metrics/" + instance
		if instance == "worker" {
			route = "/metrics"
			if json == "" { // only a worker has no default path of its own for JSON
				json = values["*.sink.servlet.path"]
			}
		}
		add(prometheus, route+"/prometheus/")
		add(json, route+"/json/")
	}
	if len(paths) == 0 {
		return nil
	}
	return paths
}
