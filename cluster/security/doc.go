// Package security loads the TLS certificates and tokens of a master or worker and reloads them when their files
// change. A changed file takes effect only if it is valid; otherwise the previous version stays in use and an alarm
// names the file and the reason. Secrets never appear in logs, errors, alarms or pages.
//
// Certificates come from PEM files or, for spark.ssl.*, also from PKCS12 and JKS stores.
//
// The package handles no connections: raftnet, sparkauth and transport/web use the values it provides. Credentials.Run
// is the only goroutine that reloads files. Readers get the current values through atomic pointers and take no locks.
package security
