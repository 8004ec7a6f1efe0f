// Package config loads and validates the configuration of a master (Load), of a worker (LoadWorker) and of a client
// (LoadClient). All three share Spark's security settings (SparkSecurity).
//
// A value comes from the first of these that sets it: a flag, a -Dkey=value option in SPARK_MASTER_OPTS or
// SPARK_WORKER_OPTS, an environment variable, the properties file, the default. Spark's names, units and ranges apply
// wherever Spark has the setting.
//
// An invalid value is an error that names the setting, the value and the allowed values. An unsupported security
// setting is also an error, because ignoring it would leave the cluster open. Other settings without effect produce
// warnings for the caller to log.
//
// # Adding a setting
//
// Add a field to Config or Worker, and declare the setting in settings_master.go, settings_worker.go or, for both,
// settings_shared.go:
//
//	{
//		key: "spark.deploy.retainedDrivers", field: bind(&d.RetainedDrivers, nonNegative), def: "200",
//		doc: "Finished drivers to keep.",
//	}
//
// Add env for an environment variable, and flag with help for a flag; a flag for a number or a duration also needs
// valid. The masters compare their values of a property unless it is marked local. The type setting describes the rest.
// Then use the field, and regenerate docs/reference:
//
//	go test ./cluster/config ./cmd/raftmaster -run Reference -update
//
// Load and LoadWorker first apply the declarations. They then derive the values that depend on others or on the
// machine, and check the combinations.
package config
