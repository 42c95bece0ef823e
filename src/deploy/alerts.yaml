# Prometheus alerting rules; validate them with `promtool check rules alerts.yaml`. To monitor several clusters with one Prometheus, give
# each cluster's targets a `cluster` label. The name of the scrape job should contain `apexkv`. If the targets have a `namespace` label, it
# also tells clusters apart, and every alert except ApexKVNoTargets keeps it.
# The annotation `runbook` names a page of the manual, which the package installs in /usr/share/doc/apexkv.
#
#   - job_name: apexkv
#     # These three lines are for a cluster with TLS and users; `apexkv-client user add metrics` prints the secret.
#     scheme: https
#     tls_config: { ca_file: ca.pem }
#     basic_auth: { username: metrics, password_file: metrics.secret }
#     static_configs:
#       - targets: ["a.example:10001", "b.example:10001", "c.example:10001"]
#         labels: { cluster: main }
#       - targets: ["d.example:10001", "e.example:10001", "f.example:10001"]
#         labels: { cluster: staging }
groups:
  - name: apexkv
    rules:
      # `up` of the nodes. A dead node has no metrics of its own, so it is recognized by its job, or by what it exported in the last day.
      - record: apexkv:up
        expr: up{job=~".*apexkv.*"} or (up and on (namespace, job, instance) last_over_time(apexkv_build_info[1d]))
      - alert: ApexKVNoTargets
        expr: absent(apexkv:up)
        for: 5m
        labels: { severity: critical }
        annotations: { summary: "Prometheus scrapes no ApexKV node: check the scrape job" }
      - alert: ApexKVNodeDown
        expr: apexkv:up == 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          runbook: docs/membership.md#replace-a-dead-machine
      - alert: ApexKVMemberDisconnected
        # The leader's view. This also catches a member that Prometheus can still scrape, or that is no longer a target.
        expr: max by (namespace, cluster, peer) (apexkv_raft_peer_up) == 0
        for: 3m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.peer }} has no connection to the leader" }
      - alert: ApexKVForwardingBroken
        expr: apexkv_forward_link_broken == 1
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} cannot forward its Redis clients' requests to the leader: run apexkv doctor there" }
      - alert: ApexKVNoMajority
        # Uses the best view, because an isolated node sees no majority while the others keep working. A cluster has no view at all if its
        # nodes are dead, are waiting to join, or have left service discovery within the last hour.
        expr: >-
          max by (namespace, cluster) (apexkv_cluster_quorum_margin) < 0
          or (group by (namespace, cluster) (last_over_time(apexkv:up[1h]))
          unless group by (namespace, cluster) (apexkv_cluster_quorum_margin))
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Too few nodes are up: nothing can be read or written. Start them, or recover if they are gone for good"
          runbook: docs/recovery.md
      - alert: ApexKVNoFurtherNodeMayFail
        expr: max by (namespace, cluster) (apexkv_cluster_quorum_margin) == 0 and max by (namespace, cluster) (apexkv_cluster_voters) > 2
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "The next failure may stop the cluster: apexkv-client status says which voter does not count"
          runbook: docs/membership.md#replace-a-dead-machine
      - alert: ApexKVNodeBehind
        # The problem may pause while a node tries another snapshot.
        expr: max_over_time(apexkv_problem{cause="behind"}[1m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has not caught up with the leader: apexkv-client status names the remedy" }
      - alert: ApexKVLinkMissing
        # One alert for the cluster, because every peer of a dead voter reports the problem.
        expr: max by (namespace, cluster) (apexkv_problem{cause="link"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "A voter is down, or two nodes do not reach each other: apexkv-client status names them" }
      - alert: ApexKVReadOnly
        expr: max by (namespace, cluster) (apexkv_problem{cause="read_only"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "The cluster refuses all writes: unless its data has moved, run apexkv-client move unfence" }
      - alert: ApexKVTwoClusters
        expr: apexkv_problem{cause="two_clusters"} > 0
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} has met a second cluster after a restore: apexkv-client status names both" }
      - alert: ApexKVLongCommand
        # The node reports this for a minute after its end, so one scrape suffices.
        expr: apexkv_problem{cause="long_command"} > 0
        labels: { severity: warning }
        annotations:
          summary: "A command holds other clients of {{ $labels.instance }} up: apexkv-client status names its user"
          runbook: docs/incidents.md#an-application-misbehaves
      - alert: ApexKVKeysVanished
        # Asks the leader, because a node that starts or loads a snapshot has fewer keys for a while.
        expr: >-
          max by (namespace, cluster) (apexkv_keys and on (namespace, cluster, instance) apexkv_raft_is_leader == 1)
          < (max by (namespace, cluster) (apexkv_keys offset 2m) >= 1000) / 2
        labels: { severity: warning }
        annotations:
          summary: "Over half of all keys have gone within two minutes: unless they were jobs or a cache, undo their deletion"
          runbook: docs/backup.md#undo-an-accident
      - alert: ApexKVNoLeader
        # Uses all nodes, because Prometheus may be unable to reach just the leader.
        expr: max by (namespace, cluster) (apexkv_raft_has_leader) == 0
        for: 10s
        labels: { severity: critical }
        annotations: { summary: "The cluster has no leader" }
      - alert: ApexKVLeaderChangesOften
        expr: sum by (namespace, cluster) (increase(apexkv_raft_elections_won_total[15m])) >= 4
        labels: { severity: warning }
        annotations: { summary: "Leadership changed {{ $value | humanize }} times in 15 minutes: check disks and network" }
      - alert: ApexKVDamage
        expr: apexkv_storage_damaged == 1
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} found corrupt data. It repairs itself from the other nodes; check its disk" }
      - alert: ApexKVDiverged
        expr: apexkv_state_diverged == 1
        labels: { severity: critical }
        annotations: { summary: "The nodes hold different data. Before you restart {{ $labels.instance }}, read the remedy in apexkv-client status" }
      - alert: ApexKVCertificateEnds
        # The metric is 0 on a node without TLS.
        expr: (apexkv_tls_certificate_expiry_timestamp_seconds > 0) - time() < 14 * 86400
        labels: { severity: critical }
        annotations: { summary: "The certificate of {{ $labels.instance }} or of its CA expires within 14 days: apexkv-client status names the remedy" }
      - alert: ApexKVNoRoom
        expr: apexkv_storage_short_of_room == 1 or ignoring (cause) max_over_time(apexkv_problem{cause="disk"}[30s]) == 3
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is full: delete keys or enlarge it. If a majority is full, writes are refused"
          runbook: docs/full-cluster.md
      - alert: ApexKVRefusesRequests
        # The excluded causes have alerts of their own. An index at its limit is full only now and then, while keys expire.
        expr: >-
          max_over_time(apexkv_problem{cause!~"corruption|disk|divergence|disk_stall|certificate|majority|leader|forwarding|two_clusters"}[1m]) == 3
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refuses requests ({{ $labels.cause }}): apexkv-client status names the remedy"
          runbook: docs/incidents.md
      - alert: ApexKVNeedsAttention
        # The index, the disk, the memory or the leases are at 80 %, a clock is wrong, or the node waits to become a member.
        expr: apexkv_problem{cause!~"certificate|connections|behind|link|read_only|long_command|archive"} == 2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} needs attention ({{ $labels.cause }}): apexkv-client status names the remedy"
          runbook: docs/incidents.md
      - alert: ApexKVFeatureLevelOld
        expr: max by (namespace, cluster) (max_over_time(apexkv_problem{cause="feature_level"}[10m])) > 0
        for: 1d
        labels: { severity: info }
        annotations: { summary: "The cluster lacks the newest features: apexkv-client status says what an upgrade needs" }
      - alert: ApexKVDiskFullSoon
        expr: predict_linear(apexkv_disk_free_bytes[2h], 4 * 3600) < 0 and apexkv_disk_free_bytes / apexkv_disk_size_bytes < 0.2
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within four hours at the current rate"
          runbook: docs/full-cluster.md
      - alert: ApexKVSlowDisk
        expr: histogram_quantile(0.99, sum by (namespace, cluster, instance, le) (rate(apexkv_log_sync_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "The p99 fsync latency of {{ $labels.instance }} is {{ $value | humanizeDuration }}" }
      - alert: ApexKVDiskHangs
        expr: apexkv_log_sync_pending_seconds > 1
        labels: { severity: critical }
        annotations: { summary: "An fsync on {{ $labels.instance }} has been pending for {{ $value | humanizeDuration }}" }
      - alert: ApexKVRequestsFail
        expr: >-
          sum by (namespace, cluster) (rate(apexkv_responses_total{status=~"BUSY|UNKNOWN|ERROR"}[5m]))
          / sum by (namespace, cluster) (rate(apexkv_responses_total[5m])) > 0.01
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "{{ $value | humanizePercentage }} of the requests fail" }
      - alert: ApexKVEtcdCallsFail
        # By method, so that reads do not hide failing writes. Streams end with an error whenever a node stops.
        expr: >-
          sum by (namespace, cluster, method)
          (rate(apexkv_etcd_calls_total{code=~"Unavailable|ResourceExhausted|DeadlineExceeded|Internal|DataLoss"}[5m]))
          / sum by (namespace, cluster, method) (rate(apexkv_etcd_calls_total{method!~"Watch|LeaseKeepAlive"}[5m])) > 0.01
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "{{ $value | humanizePercentage }} of the etcd calls of {{ $labels.method }} fail" }
      - alert: ApexKVRequestsDenied
        expr: >-
          sum by (namespace, cluster) (rate(apexkv_responses_total{status="DENIED"}[5m])) > 0.1
          or sum by (namespace, cluster) (rate(apexkv_etcd_calls_total{code="PermissionDenied"}[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "{{ $value | humanize }} requests per second are denied: check the clients' secrets and permissions" }
      - alert: ApexKVFollowerLags
        expr: max by (namespace, cluster, peer) (apexkv_raft_follower_lag_entries) > 5000
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.peer }} is {{ $value | humanize }} entries behind" }
      - alert: ApexKVConnectionsNearlyUsedUp
        expr: apexkv_client_connections / apexkv_client_connections_limit >= 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is at {{ $value | humanizePercentage }} of its connection limit"
          runbook: docs/incidents.md#an-application-misbehaves
      - alert: ApexKVBackupOld
        # For daily backups: a day, and some hours in which the next one completes. A node that lags reports an earlier backup.
        expr: time() - max by (namespace, cluster) (apexkv_last_backup_timestamp_seconds > 0) > 28 * 3600
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "The last stored backup is {{ $value | humanizeDuration }} old: check the backup job" }
      - alert: ApexKVNoBackup
        # A job that has never worked looks the same as none. Silence this for a cluster that needs no backups.
        expr: max by (namespace, cluster) (apexkv_last_backup_timestamp_seconds) == 0
        for: 28h
        labels: { severity: warning }
        annotations: { summary: "No backup of the cluster is recorded: schedule apexkv-client backup" }
      - alert: ApexKVArchiveLags
        expr: time() - max by (namespace, cluster, user, archive) (apexkv_archive_timestamp_seconds) > 120
        labels: { severity: warning }
        annotations:
          summary: "The continuous backup is {{ $value | humanizeDuration }} behind: read its log, or run apexkv-client backup --forget"
      - alert: ApexKVArchiveCopyOld
        expr: time() - max by (namespace, cluster) (apexkv_archive_copy_timestamp_seconds) > 600
        labels: { severity: warning }
        annotations:
          summary: "The copy of the archive is {{ $value | humanizeDuration }} old: read the log of apexkv-offsite.service"
      - alert: ApexKVArchiveGap
        # For an hour after each new gap. The count falls when retention deletes one.
        expr: >-
          max by (namespace, cluster, user, archive) (apexkv_archive_gaps)
          > min by (namespace, cluster, user, archive) (min_over_time(apexkv_archive_gaps[1h]))
        labels: { severity: warning }
        annotations: { summary: "The continuous backup has a new gap: apexkv timeline shows what cannot be restored" }
      - alert: ApexKVVersionsDiffer
        expr: count by (namespace, cluster) (count by (namespace, cluster, version) (apexkv_build_info)) > 1
        for: 1d
        labels: { severity: info }
        annotations: { summary: "Nodes have run different versions for a day: finish the upgrade" }
