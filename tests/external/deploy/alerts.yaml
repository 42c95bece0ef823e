# Tests of the alert rules: promtool test rules tests/external/deploy/alerts.yaml
# Each test has a healthy cluster `a` beside a cluster `b` with a fault, and lists all alerts that fire.
rule_files: [../../../src/deploy/alerts.yaml, ../../../src/deploy/proxy-alerts.yaml]
tests:
  - name: a healthy cluster fires nothing, and other jobs do not count
    interval: 1m
    input_series:
      - &a_up { series: 'up{job="apexkv",cluster="a",instance="n1"}', values: 1x200 }
      - &a_margin { series: 'apexkv_cluster_quorum_margin{job="apexkv",cluster="a",instance="n1"}', values: 1x200 }
      - &a_voters { series: 'apexkv_cluster_voters{job="apexkv",cluster="a",instance="n1"}', values: 3x200 }
      - &a_leader { series: 'apexkv_raft_has_leader{job="apexkv",cluster="a",instance="n1"}', values: 1x200 }
      - &a_peer { series: 'apexkv_raft_peer_up{job="apexkv",cluster="a",instance="n1",peer="n2"}', values: 1x200 }
      - { series: 'up{job="web",cluster="c",instance="w1"}', values: 0x200 }
    promql_expr_test:
      - { expr: &firing 'count without (alertstate, severity, job) (ALERTS{alertstate="firing"})', eval_time: 30m, exp_samples: [] }

  - name: all nodes of one cluster are dead, for longer than any lookback
    interval: 1m
    input_series:
      - *a_up
      - *a_margin
      - *a_voters
      - *a_leader
      - { series: 'up{job="apexkv",cluster="b",instance="n1"}', values: 1x4 0x195 }
      - { series: 'apexkv_cluster_quorum_margin{job="apexkv",cluster="b",instance="n1"}', values: 1x4 stale }
    promql_expr_test:
      - { expr: *firing, eval_time: 6m, exp_samples: [&no_majority { labels: '{alertname="ApexKVNoMajority",cluster="b"}', value: 1 }] }
      - expr: *firing
        eval_time: 3h
        exp_samples: [*no_majority, &n1_down { labels: '{alertname="ApexKVNodeDown",cluster="b",instance="n1"}', value: 1 }]

  - name: a dead cluster in a job with another name
    interval: 1m
    input_series:
      - *a_up
      - *a_margin
      - { series: 'up{job="pods",cluster="b",instance="n1"}', values: 1x4 0x195 }
      - { series: 'apexkv_build_info{job="pods",cluster="b",instance="n1",version="1"}', values: 1x4 stale }
    promql_expr_test:
      - { expr: *firing, eval_time: 3h, exp_samples: [*no_majority, *n1_down] }

  - name: a cluster leaves service discovery
    interval: 1m
    input_series:
      - *a_up
      - *a_margin
      - { series: 'up{job="apexkv",cluster="b",instance="n1"}', values: 1x4 stale }
      - { series: 'apexkv_cluster_quorum_margin{job="apexkv",cluster="b",instance="n1"}', values: 1x4 stale }
    promql_expr_test:
      - { expr: *firing, eval_time: 30m, exp_samples: [*no_majority] }
      - { expr: *firing, eval_time: 70m, exp_samples: [] }

  - name: one node of five is dead; a restart of a minute fires nothing
    interval: 1m
    input_series:
      - *a_up
      - *a_margin
      - *a_peer
      - { series: 'up{job="apexkv",cluster="b",instance="n1"}', values: 1x60 }
      - { series: 'up{job="apexkv",cluster="b",instance="n2"}', values: 1 0 0 1x6 0x50 }
      - { series: 'apexkv_cluster_voters{job="apexkv",cluster="b",instance="n1"}', values: 5x60 }
      - { series: 'apexkv_cluster_quorum_margin{job="apexkv",cluster="b",instance="n1"}', values: 2 1 1 2x6 1x50 }
      - { series: 'apexkv_raft_peer_up{job="apexkv",cluster="b",instance="n1",peer="n2"}', values: 1 0 0 1x6 0x50 }
    promql_expr_test:
      - { expr: *firing, eval_time: 2m, exp_samples: [] }
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ApexKVNodeDown",cluster="b",instance="n2"}', value: 1 }
          - { labels: '{alertname="ApexKVMemberDisconnected",cluster="b",peer="n2"}', value: 1 }

  - name: a follower loses its forwarding link for a moment, then permanently
    interval: 1m
    input_series:
      - *a_up
      - *a_margin
      - { series: 'apexkv_forward_link_broken{job="apexkv",cluster="a",instance="n1"}', values: 0x60 }
      - { series: 'apexkv_forward_link_broken{job="apexkv",cluster="b",instance="n2"}', values: 0 1 0x7 1x50 }
    promql_expr_test:
      - { expr: *firing, eval_time: 1m, exp_samples: [] }
      - expr: *firing
        eval_time: 30m
        exp_samples: [{ labels: '{alertname="ApexKVForwardingBroken",cluster="b",instance="n2"}', value: 1 }]

  - name: a cluster loses one voter of three, then its majority and its leader
    interval: 1m
    input_series:
      - *a_up
      - *a_margin
      - *a_voters
      - *a_leader
      - { series: 'up{job="apexkv",cluster="b",instance="n1"}', values: 1x60 }
      - { series: 'apexkv_cluster_voters{job="apexkv",cluster="b",instance="n1"}', values: 3x60 }
      - { series: 'apexkv_cluster_quorum_margin{job="apexkv",cluster="b",instance="n1"}', values: 0x19 -1x40 }
      - { series: 'apexkv_raft_has_leader{job="apexkv",cluster="b",instance="n1"}', values: 1x19 0x40 }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m, exp_samples: [{ labels: '{alertname="ApexKVNoFurtherNodeMayFail",cluster="b"}', value: 1 }] }
      - { expr: *firing, eval_time: 30m, exp_samples: [*no_majority, { labels: '{alertname="ApexKVNoLeader",cluster="b"}', value: 1 }] }

  - name: Prometheus cannot reach the leader of a cluster that works
    interval: 1m
    input_series:
      - { series: 'up{job="apexkv",cluster="b",instance="n1"}', values: 0x60 }
      - { series: 'up{job="apexkv",cluster="b",instance="n2"}', values: 1x60 }
      - { series: 'apexkv_cluster_quorum_margin{job="apexkv",cluster="b",instance="n2"}', values: 1x60 }
      - { series: 'apexkv_raft_is_leader{job="apexkv",cluster="b",instance="n2"}', values: 0x60 }
      - { series: 'apexkv_raft_has_leader{job="apexkv",cluster="b",instance="n2"}', values: 1x60 }
    promql_expr_test:
      - { expr: *firing, eval_time: 30m, exp_samples: [*n1_down] }

  - name: a slow disk is not averaged with that of a node of the same name in another cluster
    interval: 1m
    input_series:
      - *a_up
      - *a_margin
      - { series: 'apexkv_log_sync_duration_seconds_bucket{cluster="a",instance="n1",le="0.001"}', values: 0+100000x60 }
      - { series: 'apexkv_log_sync_duration_seconds_bucket{cluster="a",instance="n1",le="1"}', values: 0+100000x60 }
      - { series: 'apexkv_log_sync_duration_seconds_bucket{cluster="a",instance="n1",le="+Inf"}', values: 0+100000x60 }
      - { series: 'apexkv_log_sync_duration_seconds_bucket{cluster="b",instance="n1",le="0.001"}', values: 0x60 }
      - { series: 'apexkv_log_sync_duration_seconds_bucket{cluster="b",instance="n1",le="1"}', values: 0+100x60 }
      - { series: 'apexkv_log_sync_duration_seconds_bucket{cluster="b",instance="n1",le="+Inf"}', values: 0+100x60 }
    promql_expr_test:
      - { expr: *firing, eval_time: 30m, exp_samples: [{ labels: '{alertname="ApexKVSlowDisk",cluster="b",instance="n1"}', value: 1 }] }

  - name: every other alert names its cluster
    interval: 1m
    input_series:
      - *a_up
      - *a_margin
      - { series: 'apexkv_raft_elections_won_total{cluster="b",instance="n1"}', values: 0+1x90 }
      - { series: 'apexkv_storage_damaged{cluster="b",instance="n1"}', values: 1x90 }
      - { series: 'apexkv_state_diverged{cluster="b",instance="n1"}', values: 1x90 }
      - { series: 'apexkv_tls_certificate_expiry_timestamp_seconds{cluster="a",instance="n1"}', values: 0x90 }
      - { series: 'apexkv_tls_certificate_expiry_timestamp_seconds{cluster="b",instance="n1"}', values: 86400x90 }
      - { series: 'apexkv_storage_short_of_room{cluster="b",instance="n1"}', values: 1x90 }
      - { series: 'apexkv_disk_free_bytes{cluster="b",instance="n1"}', values: 100-1x90 }
      - { series: 'apexkv_disk_size_bytes{cluster="b",instance="n1"}', values: 1000x90 }
      - { series: 'apexkv_log_sync_pending_seconds{cluster="b",instance="n1"}', values: 5x90 }
      - { series: 'apexkv_responses_total{cluster="a",instance="n1",status="OK"}', values: 0+100000x90 }
      - { series: 'apexkv_responses_total{cluster="b",instance="n1",status="BUSY"}', values: 0+10x90 }
      - { series: 'apexkv_raft_follower_lag_entries{cluster="b",instance="n1",peer="n2"}', values: 9000x90 }
      - { series: 'apexkv_client_connections{cluster="b",instance="n1"}', values: 90x90 }
      - { series: 'apexkv_client_connections_limit{cluster="b",instance="n1"}', values: 100x90 }
    promql_expr_test:
      - { expr: 'count by (cluster) (ALERTS{alertstate="firing"})', eval_time: 1h, exp_samples: [{ labels: '{cluster="b"}', value: 10 }] }

  - name: versions may differ between clusters, but not for long within one
    interval: 5m
    input_series:
      - { series: 'up{job="apexkv",cluster="a",instance="n1"}', values: 1x300 }
      - { series: 'apexkv_cluster_quorum_margin{job="apexkv",cluster="a",instance="n1"}', values: 1x300 }
      - { series: 'apexkv_build_info{cluster="a",instance="n1",version="1"}', values: 1x300 }
      - { series: 'apexkv_build_info{cluster="b",instance="n1",version="2"}', values: 1x300 }
      - { series: 'apexkv_build_info{cluster="b",instance="n2",version="3"}', values: 1x300 }
    promql_expr_test:
      - { expr: *firing, eval_time: 25h, exp_samples: [{ labels: '{alertname="ApexKVVersionsDiffer",cluster="b"}', value: 1 }] }

  - name: a backup is missed, or there has never been one; a node that lags does not count
    interval: 5m
    input_series:
      - { series: 'up{job="apexkv",cluster="a",instance="n1"}', values: 1x400 }
      - { series: 'apexkv_cluster_quorum_margin{job="apexkv",cluster="a",instance="n1"}', values: 1x400 }
      - { series: 'apexkv_last_backup_timestamp_seconds{cluster="a",instance="n1"}', values: 1x300 86400x100 }
      - { series: 'apexkv_last_backup_timestamp_seconds{cluster="a",instance="n2"}', values: 1x400 }
      - { series: 'apexkv_last_backup_timestamp_seconds{cluster="a",instance="n3"}', values: 0x400 }
      - { series: 'apexkv_last_backup_timestamp_seconds{cluster="b",instance="n1"}', values: 1x360 108000x40 }
      - { series: 'apexkv_last_backup_timestamp_seconds{cluster="c",instance="n1"}', values: 0x360 108000x40 }
    promql_expr_test:
      - { expr: *firing, eval_time: 27h, exp_samples: [] }
      - expr: *firing
        eval_time: 29h
        exp_samples:
          - { labels: '{alertname="ApexKVBackupOld",cluster="b"}', value: 1 }
          - { labels: '{alertname="ApexKVNoBackup",cluster="c"}', value: 1 }
      - { expr: *firing, eval_time: 31h, exp_samples: [] }

  - name: an index fills and then hovers at its limit; a short overload fires nothing
    interval: 30s
    input_series:
      - *a_up
      - *a_margin
      - { series: 'apexkv_problem{cluster="a",instance="n1",cause="overload"}', values: 0x37 3 0x40 }
      - { series: 'apexkv_problem{cluster="b",instance="n1",cause="index"}', values: 0x9 2x39 3 2 3 2 3 2 3 2 3 2 3 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="ApexKVNeedsAttention",cluster="b",instance="n1",cause="index"}', value: 1 }]
      - expr: *firing
        eval_time: 30m
        exp_samples: [{ labels: '{alertname="ApexKVRefusesRequests",cluster="b",instance="n1",cause="index"}', value: 1 }]

  - name: a stuck node, a missing link and a read-only cluster fire one alert each; a short catch-up fires nothing
    interval: 30s
    input_series:
      - *a_up
      - *a_margin
      - { series: 'apexkv_problem{cluster="a",instance="n1",cause="behind"}', values: 0x15 2x4 0x20 }
      - { series: 'apexkv_problem{cluster="b",instance="n1",cause="behind"}', values: 2x15 0 2x20 }
      - { series: 'apexkv_problem{cluster="b",instance="n1",cause="link"}', values: 2x40 }
      - { series: 'apexkv_problem{cluster="b",instance="n2",cause="link"}', values: 2x40 }
      - { series: 'apexkv_problem{cluster="b",instance="n1",cause="read_only"}', values: 2x40 }
      - { series: 'apexkv_problem{cluster="b",instance="n2",cause="read_only"}', values: 2x40 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="ApexKVNodeBehind",cluster="b",instance="n1",cause="behind"}', value: 1 }
          - { labels: '{alertname="ApexKVLinkMissing",cluster="b"}', value: 1 }
          - { labels: '{alertname="ApexKVReadOnly",cluster="b"}', value: 1 }

  - name: a command that holds others up fires its own alert at once
    interval: 30s
    input_series:
      - *a_up
      - *a_margin
      - { series: 'apexkv_problem{cluster="b",instance="n1",cause="long_command"}', values: 0x19 2x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m30s
        exp_samples: [{ labels: '{alertname="ApexKVLongCommand",cluster="b",instance="n1",cause="long_command"}', value: 1 }]

  - name: a second cluster fires its own alert at once, and no other later
    interval: 30s
    input_series:
      - *a_up
      - *a_margin
      - { series: 'apexkv_problem{cluster="b",instance="n1",cause="two_clusters"}', values: 0x19 3x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m30s
        exp_samples: &two_clusters [{ labels: '{alertname="ApexKVTwoClusters",cluster="b",instance="n1",cause="two_clusters"}', value: 1 }]
      - { expr: *firing, eval_time: 18m, exp_samples: *two_clusters }

  - name: a flush fires, but not a follower that is refilled or a backlog that drains
    interval: 30s
    input_series:
      - *a_up
      - *a_margin
      - { series: 'apexkv_raft_is_leader{cluster="a",instance="n1"}', values: 1x40 }
      - { series: 'apexkv_keys{cluster="a",instance="n1"}', values: 50000-1000x40 }
      - { series: 'apexkv_raft_is_leader{cluster="a",instance="n2"}', values: 0x40 }
      - { series: 'apexkv_keys{cluster="a",instance="n2"}', values: 50000-1000x19 0x20 }
      - { series: 'apexkv_raft_is_leader{cluster="b",instance="n1"}', values: 1x40 }
      - { series: 'apexkv_keys{cluster="b",instance="n1"}', values: 50000x19 10x20 }
    promql_expr_test:
      - { expr: *firing, eval_time: 11m, exp_samples: [{ labels: '{alertname="ApexKVKeysVanished",cluster="b"}', value: 1 }] }
      - { expr: *firing, eval_time: 15m, exp_samples: [] }

  - name: the copy of the archive stops after five minutes
    interval: 30s
    input_series:
      - *a_up
      - *a_margin
      - { series: 'apexkv_archive_copy_timestamp_seconds{cluster="b",instance="n1"}', values: 0+30x10 300x30 }
    promql_expr_test:
      - { expr: *firing, eval_time: 14m, exp_samples: [] }
      - { expr: *firing, eval_time: 17m, exp_samples: [{ labels: '{alertname="ApexKVArchiveCopyOld",cluster="b"}', value: 1 }] }

  - name: etcd writes fail among many reads, or are denied; a compacted revision is no failure
    interval: 1m
    input_series:
      - *a_up
      - *a_margin
      - { series: 'apexkv_etcd_calls_total{cluster="a",method="Range",code="OutOfRange"}', values: 0+60x60 }
      - { series: 'apexkv_etcd_calls_total{cluster="b",method="Range",code="OK"}', values: 0+100000x60 }
      - { series: 'apexkv_etcd_calls_total{cluster="b",method="Txn",code="ResourceExhausted"}', values: 0+60x60 }
      - { series: 'apexkv_etcd_calls_total{cluster="c",method="Put",code="PermissionDenied"}', values: 0+60x60 }
      - { series: 'apexkv_responses_total{cluster="d",status="DENIED"}', values: 0+60x60 }
    promql_expr_test:
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ApexKVEtcdCallsFail",cluster="b",method="Txn"}', value: 1 }
          - { labels: '{alertname="ApexKVRequestsDenied",cluster="c"}', value: 1 }
          - { labels: '{alertname="ApexKVRequestsDenied",cluster="d"}', value: 1 }

  - name: a cluster stays at an old feature level, under changing leaders
    interval: 5m
    input_series:
      - { series: 'up{job="apexkv",cluster="b",instance="n1"}', values: 1x300 }
      - { series: 'apexkv_cluster_quorum_margin{job="apexkv",cluster="b",instance="n1"}', values: 1x300 }
      - { series: 'apexkv_problem{cluster="b",instance="n1",cause="feature_level"}', values: 1x99 0x200 }
      - { series: 'apexkv_problem{cluster="b",instance="n2",cause="feature_level"}', values: 0x100 1x200 }
    promql_expr_test:
      - { expr: *firing, eval_time: 25h, exp_samples: [{ labels: '{alertname="ApexKVFeatureLevelOld",cluster="b"}', value: 1 }] }

  - name: an archiver stops for ten minutes, and returns with a gap
    interval: 1m
    input_series:
      - { series: 'up{job="apexkv",cluster="b",instance="n1"}', values: 1x120 }
      - { series: 'apexkv_cluster_quorum_margin{job="apexkv",cluster="b",instance="n1"}', values: 1x120 }
      - { series: 'apexkv_archive_timestamp_seconds{cluster="b",user="u"}', values: 0+60x9 540x9 1200+60x100 }
      - { series: 'apexkv_archive_gaps{cluster="b",user="u"}', values: 0x19 1x100 }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m, exp_samples: [] }
      - { expr: *firing, eval_time: 15m, exp_samples: [{ labels: '{alertname="ApexKVArchiveLags",cluster="b",user="u"}', value: 1 }] }
      - { expr: *firing, eval_time: 30m, exp_samples: [{ labels: '{alertname="ApexKVArchiveGap",cluster="b",user="u"}', value: 1 }] }
      - { expr: *firing, eval_time: 100m, exp_samples: [] }

  - name: nothing is scraped
    interval: 1m
    input_series: [{ series: 'up{job="web",instance="w1"}', values: 1x60 }]
    promql_expr_test:
      - { expr: *firing, eval_time: 30m, exp_samples: [{ labels: '{alertname="ApexKVNoTargets"}', value: 1 }] }

  # From here on, the namespaces `x` and `y` have equal `cluster` and `instance` labels, and only `y` has faults.
  - name: another namespace does not hide the loss of a voter, of the majority, or of all nodes
    interval: 1m
    input_series:
      - &x_up { series: 'up{namespace="x",cluster="a",instance="n1",job="apexkv"}', values: 1x400 }
      - &x_margin { series: 'apexkv_cluster_quorum_margin{namespace="x",cluster="a",instance="n1"}', values: 1x400 }
      - { series: 'up{namespace="y",cluster="a",instance="n1",job="apexkv"}', values: 1x39 0x20 }
      - { series: 'apexkv_cluster_quorum_margin{namespace="y",cluster="a",instance="n1"}', values: 0x19 -1x19 stale }
      - { series: 'apexkv_cluster_voters{namespace="x",cluster="a",instance="n1"}', values: 3x60 }
      - { series: 'apexkv_cluster_voters{namespace="y",cluster="a",instance="n1"}', values: 3x39 stale }
      - { series: 'apexkv_raft_has_leader{namespace="x",cluster="a",instance="n1"}', values: 1x60 }
      - { series: 'apexkv_raft_has_leader{namespace="y",cluster="a",instance="n1"}', values: 1x19 0x19 stale }
      - { series: 'apexkv_raft_peer_up{namespace="x",cluster="a",instance="n1",peer="n2"}', values: 1x60 }
      - { series: 'apexkv_raft_peer_up{namespace="y",cluster="a",instance="n1",peer="n2"}', values: 0x19 stale }
    promql_expr_test:
      - expr: &by_namespace 'count by (alertname, namespace) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="ApexKVNoFurtherNodeMayFail",namespace="y"}', value: 1 }
          - { labels: '{alertname="ApexKVMemberDisconnected",namespace="y"}', value: 1 }
      - expr: *by_namespace
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ApexKVNoMajority",namespace="y"}', value: 1 }
          - { labels: '{alertname="ApexKVNoLeader",namespace="y"}', value: 1 }
      - expr: *by_namespace
        eval_time: 50m
        exp_samples:
          - { labels: '{alertname="ApexKVNoMajority",namespace="y"}', value: 1 }
          - { labels: '{alertname="ApexKVNodeDown",namespace="y"}', value: 1 }

  - name: another namespace does not hide slow disks, failing requests or a late archive
    interval: 1m
    input_series:
      - *x_up
      - *x_margin
      - { series: 'apexkv_log_sync_duration_seconds_bucket{namespace="x",cluster="a",instance="n1",le="0.001"}', values: 0+100000x60 }
      - { series: 'apexkv_log_sync_duration_seconds_bucket{namespace="y",cluster="a",instance="n1",le="0.001"}', values: 0x60 }
      - { series: 'apexkv_log_sync_duration_seconds_bucket{namespace="x",cluster="a",instance="n1",le="1"}', values: 0+100000x60 }
      - { series: 'apexkv_log_sync_duration_seconds_bucket{namespace="y",cluster="a",instance="n1",le="1"}', values: 0+60x60 }
      - { series: 'apexkv_log_sync_duration_seconds_bucket{namespace="x",cluster="a",instance="n1",le="+Inf"}', values: 0+100000x60 }
      - { series: 'apexkv_log_sync_duration_seconds_bucket{namespace="y",cluster="a",instance="n1",le="+Inf"}', values: 0+60x60 }
      - { series: 'apexkv_responses_total{namespace="x",cluster="a",instance="n1",status="OK"}', values: 0+100000x60 }
      - { series: 'apexkv_responses_total{namespace="y",cluster="a",instance="n1",status="BUSY"}', values: 0+60x60 }
      - { series: 'apexkv_responses_total{namespace="y",cluster="a",instance="n1",status="DENIED"}', values: 0+60x60 }
      - { series: 'apexkv_etcd_calls_total{namespace="x",cluster="a",instance="n1",method="Put",code="OK"}', values: 0+100000x60 }
      - { series: 'apexkv_etcd_calls_total{namespace="y",cluster="a",instance="n1",method="Put",code="Unavailable"}', values: 0+60x60 }
      - { series: 'apexkv_etcd_calls_total{namespace="y",cluster="a",instance="n1",method="Put",code="PermissionDenied"}', values: 0+60x60 }
      - { series: 'apexkv_raft_elections_won_total{namespace="x",cluster="a",instance="n1"}', values: 1x60 }
      - { series: 'apexkv_raft_elections_won_total{namespace="y",cluster="a",instance="n1"}', values: 0+1x60 }
      - { series: 'apexkv_raft_follower_lag_entries{namespace="x",cluster="a",instance="n1",peer="n2"}', values: 0x60 }
      - { series: 'apexkv_raft_follower_lag_entries{namespace="y",cluster="a",instance="n1",peer="n2"}', values: 9000x60 }
      - { series: 'apexkv_archive_timestamp_seconds{namespace="x",cluster="a",instance="n1",user="u"}', values: 0+60x60 }
      - { series: 'apexkv_archive_timestamp_seconds{namespace="y",cluster="a",instance="n1",user="u"}', values: 1x60 }
      - { series: 'apexkv_archive_gaps{namespace="x",cluster="a",instance="n1",user="u"}', values: 2x60 }
      - { series: 'apexkv_archive_gaps{namespace="y",cluster="a",instance="n1",user="u"}', values: 0x19 1x40 }
    promql_expr_test:
      - expr: *by_namespace
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ApexKVSlowDisk",namespace="y"}', value: 1 }
          - { labels: '{alertname="ApexKVRequestsFail",namespace="y"}', value: 1 }
          - { labels: '{alertname="ApexKVEtcdCallsFail",namespace="y"}', value: 1 }
          - { labels: '{alertname="ApexKVRequestsDenied",namespace="y"}', value: 1 }
          - { labels: '{alertname="ApexKVLeaderChangesOften",namespace="y"}', value: 1 }
          - { labels: '{alertname="ApexKVFollowerLags",namespace="y"}', value: 1 }
          - { labels: '{alertname="ApexKVArchiveLags",namespace="y"}', value: 1 }
          - { labels: '{alertname="ApexKVArchiveGap",namespace="y"}', value: 1 }

  - name: another namespace does not hide missing backups or an unfinished upgrade
    interval: 5m
    input_series:
      - *x_up
      - *x_margin
      - { series: 'apexkv_last_backup_timestamp_seconds{namespace="x",cluster="a",instance="n1"}', values: 1+300x400 }
      - { series: 'apexkv_last_backup_timestamp_seconds{namespace="y",cluster="a",instance="n1"}', values: 0x350 1x50 }
      - { series: 'apexkv_problem{namespace="x",cluster="a",instance="n1",cause="feature_level"}', values: 0x400 }
      - { series: 'apexkv_problem{namespace="y",cluster="a",instance="n1",cause="feature_level"}', values: 1x400 }
      - { series: 'apexkv_build_info{namespace="x",cluster="a",instance="n1",version="1"}', values: 1x400 }
      - { series: 'apexkv_build_info{namespace="y",cluster="a",instance="n1",version="1"}', values: 1x400 }
      - { series: 'apexkv_build_info{namespace="y",cluster="a",instance="n2",version="2"}', values: 1x400 }
    promql_expr_test:
      - expr: *by_namespace
        eval_time: 29h
        exp_samples:
          - { labels: '{alertname="ApexKVNoBackup",namespace="y"}', value: 1 }
          - { labels: '{alertname="ApexKVFeatureLevelOld",namespace="y"}', value: 1 }
          - { labels: '{alertname="ApexKVVersionsDiffer",namespace="y"}', value: 1 }
      - expr: *by_namespace
        eval_time: 30h
        exp_samples:
          - { labels: '{alertname="ApexKVBackupOld",namespace="y"}', value: 1 }
          - { labels: '{alertname="ApexKVFeatureLevelOld",namespace="y"}', value: 1 }
          - { labels: '{alertname="ApexKVVersionsDiffer",namespace="y"}', value: 1 }

  - name: a dead pod of another program is no node, although a node in another namespace has its name
    interval: 1m
    input_series:
      - *x_margin
      - { series: 'up{namespace="x",cluster="a",instance="n1",job="pods"}', values: 1x60 }
      - { series: 'up{namespace="y",cluster="a",instance="n1",job="pods"}', values: 0x60 }
      - { series: 'apexkv_build_info{namespace="x",cluster="a",instance="n1",job="pods",version="1"}', values: 1x60 }
    promql_expr_test:
      - { expr: *by_namespace, eval_time: 30m, exp_samples: [] }

  - name: a namespace does not hide a cluster without that label
    interval: 1m
    input_series:
      - *x_up
      - *x_margin
      - *a_up
      - { series: 'apexkv_cluster_quorum_margin{cluster="a",instance="n1"}', values: -1x60 }
    promql_expr_test:
      - { expr: *firing, eval_time: 30m, exp_samples: [{ labels: '{alertname="ApexKVNoMajority",cluster="a"}', value: 1 }] }

  - name: only proxies with a fault fire
    interval: 1m
    input_series:
      - *x_up
      - *x_margin
      - { series: 'apexkv_proxy_has_leader{instance="good"}', values: 1x90 }
      - { series: 'apexkv_proxy_closes_total{instance="good",reason="application"}', values: 0+9x90 }
      - { series: 'apexkv_proxy_closes_total{instance="good",reason="drain"}', values: 0+9x90 }
      - { series: 'apexkv_proxy_unreachable_members{instance="good"}', values: 0x90 }
      - { series: 'apexkv_proxy_reachable_endpoints{instance="good"}', values: 1x90 }
      - { series: 'up{job="other",instance="no-proxy"}', values: 0x90 }
      - { series: 'up{job="kv-proxy",instance="dead"}', values: 1x10 0x80 }
      - { series: 'apexkv_proxy_has_leader{job="kv-proxy",instance="dead"}', values: 1x10 stale }
      - { series: 'apexkv_proxy_has_leader{instance="p5"}', values: 1x90 }
      - { series: 'apexkv_proxy_unreachable_members{instance="p5"}', values: 1x90 }
      - { series: 'apexkv_proxy_reachable_endpoints{instance="p5"}', values: 0x90 }
      - { series: 'apexkv_proxy_has_leader{instance="p1"}', values: 0x90 }
      - { series: 'apexkv_proxy_closes_total{instance="p2",reason="memory"}', values: 0+1x90 }
      - { series: 'apexkv_proxy_relays_plainly{instance="p3"}', values: 1x90 }
      - { series: 'apexkv_proxy_relayed_connections{instance="p4"}', values: 5x90 }
    promql_expr_test:
      - expr: *firing
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="ApexKVProxyDown",instance="dead"}', value: 1 }
          - { labels: '{alertname="ApexKVProxyMissesMember",instance="p5"}', value: 1 }
          - { labels: '{alertname="ApexKVProxyHasNoEndpoint",instance="p5"}', value: 1 }
          - { labels: '{alertname="ApexKVProxyHasNoLeader",instance="p1"}', value: 1 }
          - { labels: '{alertname="ApexKVProxyClosesConnections",instance="p2",reason="memory"}', value: 1 }
          - { labels: '{alertname="ApexKVProxyCannotResume",instance="p3"}', value: 1 }
          - { labels: '{alertname="ApexKVProxyCannotResume",instance="p4"}', value: 1 }
