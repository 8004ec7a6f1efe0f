# Prometheus alert rules for raftmaster, explained in docs/operations/monitoring.md. They expect one job per cluster; if a
# job covers several clusters, group by your own label instead. TestAlertsUseServedMetrics (cluster/master) checks every
# metric and label against running masters.
groups:
  - name: raftmaster
    rules:
      - alert: RaftmasterNoLeader
        expr: sum by (job) (raftmaster_alive) < 1
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no leader"
          description: "Nothing can register or launch. Running work continues."
          action: "Start the masters that raftctl status reports missing. If a majority is permanently lost, recover the cluster."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterTwoLeaders
        expr: sum by (job) (raftmaster_alive) > 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has more than one leader"
          description: "The masters belong to different clusters, or a deposed leader has not stepped down."
          action: "Compare cluster IDs and terms in raftctl status, and --cluster on all masters. Keep logs and data directories, and stop the leader with the lower term."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterQuorumLost
        expr: max by (job) (raftmaster_quorum_tolerance) < 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has lost its quorum"
          description: "No master can reach a majority of the voters."
          action: "Start the masters that raftctl status reports missing, and check the network between them (port 7077)."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterNoToleranceLeft
        expr: max by (job) (raftmaster_quorum_tolerance) == 0 and max by (job) (raftmaster_quorum_voters) > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "One more master failure will stop {{ $labels.job }}"
          description: "At least one voter is down, is not in sync or cannot reach another."
          action: "Find the voter with raftctl peers list, and start or repair it. Replace it only if its data is lost."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterUnstable
        expr: max by (job) (changes(raftmaster_term[10m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has frequent elections"
          description: "The term changed {{ $value }} times in ten minutes."
          action: "See raftctl events for the reasons. Check for CPU or disk stalls and packet loss, or raise --failover-timeout."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterLeaderChanges
        expr: max by (job) (increase(raftmaster_leader_changes_total[1h])) > 3
        labels: {severity: info}
        annotations:
          summary: "The leader of {{ $labels.job }} changes often"
          description: "About {{ $value }} leaders were elected in the last hour."
          action: "See raftctl events for the reasons. This is expected after a rolling restart."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterNotReady
        expr: raftmaster_ready == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: "The master is neither a working leader nor following one."
          action: "Run raftctl health for the reason."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterAlarm
        expr: raftmaster_alarms > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} alarms"
          description: "An alarm is a condition that needs an operator."
          action: "Run raftctl status, and look up the alarm in the runbook."
          runbook: "docs/operations/troubleshooting.md#alarms"
      - alert: RaftmasterAllDown
        expr: max by (job) (up{job=~".*raftmaster.*"}) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No master of {{ $labels.job }} can be scraped"
          description: "Nothing can register or launch. The leader and quorum alerts cannot fire, because there are no metrics."
          action: "Check power, network and DNS, then the process and log of each master. Masters can be started in any order."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterDown
        expr: up{job=~".*raftmaster.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          description: "The process, its machine or the network is down, or Prometheus cannot reach the port."
          action: "Check the process and its log. raftctl status shows the other masters' view."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterSlowLog
        expr: raftmaster_raft_boltdb_store_logs{quantile="0.99"} > 100
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} writes its Raft log slowly"
          description: "The 99th percentile of log writes is {{ $value }} ms."
          action: "Check the disk of the data directory and its other users. If this is the leader, run raftctl transfer-leadership."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterSlowCommits
        expr: histogram_quantile(0.99, sum by (job, le) (rate(raftmaster_commit_duration_seconds_bucket[5m]))) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Commits are slow in {{ $labels.job }}"
          description: "The 99th percentile of commits is {{ $value }} s."
          action: "A majority must write each change, so check RaftmasterSlowLog on all masters, then their network and CPU."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterFollowerBehind
        expr: max by (job, peer) (raftmaster_peer_lag_entries) > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} is {{ $value }} log entries behind"
          description: "The follower cannot acknowledge new entries until it has caught up."
          action: "Check its disk, CPU and network."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterDiskSpace
        expr: raftmaster_disk_free_bytes < 1e9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is low on disk space"
          description: "{{ $value | humanize1024 }}B are free for the data directory. A master that cannot write its log cannot vote."
          action: "Free space on that file system. Never delete files in the data directory."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterLogNotCompacted
        expr: raftmaster_log_uncovered_bytes > 5e8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The Raft log of {{ $labels.instance }} is not being compacted"
          description: "{{ $value | humanize1024 }}B have been written since the last snapshot; one is due at 256 MiB."
          action: "Search the log for 'snapshot failed', and check the space and permissions of the data directory."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterBackupOld
        expr: raftmaster_saved_snapshot_age_seconds > 172800
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has saved no backup for two days"
          description: "The newest snapshot in --snapshot-dir is {{ $value | humanizeDuration }} old."
          action: "Check the master's log and the directory's space and permissions. Take a backup now with raftctl snapshot save."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterCertificateExpiring
        expr: min by (job, instance, use) (raftmaster_certificate_remaining_seconds) < 1209600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.use }} certificate of {{ $labels.instance }} expires soon"
          description: "It is valid for another {{ $value | humanizeDuration }}."
          action: "Replace the file. The master reloads it without a restart."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterTakeoverStuck
        expr: raftmaster_takeover_awaited_peers > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} workers or drivers have not responded to the new leader"
          description: "They are down, partitioned, or cannot be dialed by the masters."
          action: "Find them with raftctl status, and check that the masters can reach the ports that they advertise."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterWorkersDead
        expr: max by (job) (raftmaster_workers{state="DEAD"}) > 0
        for: 5m
        labels: {severity: info}
        annotations:
          summary: "{{ $value }} workers of {{ $labels.job }} are DEAD"
          description: "By default, a DEAD worker stays listed for 16 worker timeouts."
          action: "Find them with raftctl workers, and restart those that are still needed."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterAppsWait
        expr: max by (job) (raftmaster_apps{state="WAITING"}) > 0
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "{{ $value }} applications of {{ $labels.job }} are waiting"
          description: "For 15 minutes, applications have wanted an executor and had none."
          action: "Run raftctl why-waiting APP for each."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterWrongTokens
        expr: increase(raftmaster_auth_failures_total[10m]) > 20
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} receives invalid tokens"
          description: "About {{ $value }} in ten minutes, from a script with an old token or from an attacker."
          action: "Find the source addresses in the master's log."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterConnectionsRefused
        expr: rate(raftmaster_http_connections_refused_total[5m]) > 0 or rate(raftmaster_silent_connections_dropped_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is dropping connections at a limit"
          description: "A scraper or scanner is not closing its connections, or the port is being flooded."
          action: "Find the source with ss -tn on the master, and restrict access to the ports."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
      - alert: RaftmasterUnreadableMessages
        expr: sum by (job, instance, reason) (rate(raftmaster_decode_errors_total[5m])) > 0.1
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} cannot decode messages ({{ $labels.reason }})"
          description: "A peer runs an unsupported Spark release, or is not a Spark process."
          action: "Find the peers in the master's log, and check their Spark releases."
          runbook: "docs/operations/monitoring.md#metrics-and-alerts"
