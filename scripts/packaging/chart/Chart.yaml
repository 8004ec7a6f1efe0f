apiVersion: v2
name: raftmaster
description: Apache Spark Standalone with masters that are replicated with Raft
version: 0.5.0
appVersion: 0.5.0
# The masters' preStop hook uses the sleep action.
kubeVersion: ">=1.30.0-0"
