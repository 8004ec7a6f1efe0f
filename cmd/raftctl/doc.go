// Command raftctl administers a raftmaster cluster through the admin API on the masters' web UI ports.
//
// It queries every endpoint it is given, so read commands also work without a leader. Every command prints a table, or
// JSON with stable field names under -o json. docs/reference/raftctl.md lists the commands, flags and exit codes;
// regenerate it with "go test ./cmd/raftctl -run TestReference -update".
//
// The commands are in one package per group under internal, in files named after them:
//
//	ctl        shared code: global flags, output, exit codes, prompts, finding the leader
//	masters    status, leader, health, hash, peers, transfer-leadership, upgrade, version
//	workloads  workers, apps, executors, drivers, submit, kill, drain and related commands
//	recovery   snapshot, recover, migrate, log dump
//	security   security init, add, check
//	exercise   drill, canary, load
//	debug      debug, logs, events, log-level
//
// To add a command, create a cobra.Command, give it its function with ctl.Env.Bind, and list it in its package's
// Commands function and in tasks. A command that changes the cluster uses BindChange and ctl.Change, which provide
// --dry-run and the confirmation prompt. Standard output holds only the result: hints and remarks go through Notef.
package main
