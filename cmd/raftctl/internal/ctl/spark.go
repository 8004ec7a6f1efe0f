package ctl

import (
	"raftmaster/cluster/config"
	"raftmaster/cluster/security"
	"raftmaster/transport/spark/sparkauth"
)

// Spark holds Spark's security settings for a command that opens RPC connections.
type Spark struct {
	config.Client
	Auth sparkauth.Config
}

// SparkSource returns the environment and the properties file from which Spark's settings are read.
func (e *Env) SparkSource() config.Source {
	src := config.Source{LookupEnv: func(name string) (string, bool) { return e.Getenv(name), e.Getenv(name) != "" }}
	if e.propertiesFile != "" {
		src.Flags = config.Flags{config.FlagPropertiesFile: e.propertiesFile}
	}
	return src
}

// SparkSettings reads Spark's security settings as spark-submit does, without opening the key stores. conf holds the
// values of --conf, and may be nil.
func (e *Env) SparkSettings(conf map[string]string) (config.Client, error) {
	c, err := config.LoadClient(e.SparkSource(), conf)
	if err != nil {
		return c, ExitUsage.Wrap(err)
	}
	for _, w := range c.Warnings {
		e.Notef("WARNING: %s", w)
	}
	return c, nil
}

// Spark is like SparkSettings, and also opens the key stores.
func (e *Env) Spark(conf map[string]string) (Spark, error) {
	settings, err := e.SparkSettings(conf)
	if err != nil {
		return Spark{}, err
	}
	auth, err := security.SparkAuth(settings.Security)
	if err != nil {
		return Spark{}, ExitUsage.Wrap(err)
	}
	return Spark{Client: settings, Auth: auth}, nil
}

// SparkHint returns advice for an error that Spark's security settings caused, or "" for other errors.
func SparkHint(err error) string {
	if !sparkauth.IsMismatch(err) {
		return ""
	}
	return "pass the cluster's settings with --properties-file; raftctl also reads " +
		"$SPARK_CONF_DIR/spark-defaults.conf, and _SPARK_AUTH_SECRET overrides the secret"
}
