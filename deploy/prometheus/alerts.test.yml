# Tests of alerts.yml. Run them with `promtool test rules alerts.test.yml`.
rule_files:
  - alerts.yml
evaluation_interval: 1m

tests:
  - name: a healthy cluster with a recent backup raises no alert
    interval: 1m
    input_series:
      - { series: 'op_conductor_init_cluster_state{instance="a",cluster="main",state="healthy"}', values: 1x120 }
      - { series: 'op_conductor_init_cluster_state{instance="a",cluster="main",state="degraded"}', values: 0x120 }
      - { series: 'op_conductor_init_cluster_state{instance="a",cluster="main",state="halted"}', values: 0x120 }
      - { series: 'op_conductor_init_cluster_state{instance="a",cluster="main",state="split_brain"}', values: 0x120 }
      - { series: 'op_conductor_init_cluster_state{instance="a",cluster="main",state="unknown"}', values: 0x120 }
      - { series: 'op_conductor_init_fault_tolerance{instance="a",cluster="main"}', values: 1x120 }
      - { series: 'op_conductor_init_status_timestamp_seconds{instance="a",cluster="main"}', values: 0+60x120 }
      - { series: 'op_conductor_init_backups{instance="a",directory="/backups"}', values: 1x120 }
      - { series: 'op_conductor_init_latest_backup_timestamp_seconds{instance="a",directory="/backups",server="s1"}', values: 0x120 }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 2h, exp_samples: [] }

  - name: a halt and a split brain fire at once, and an unknown state after a delay
    interval: 1m
    input_series:
      - { series: 'op_conductor_init_cluster_state{cluster="main",state="halted"}', values: 0 1 0 0 0 0 }
      - { series: 'op_conductor_init_cluster_state{cluster="main",state="split_brain"}', values: 0 0 1 0 0 0 }
      - { series: 'op_conductor_init_cluster_state{cluster="main",state="unknown"}', values: 0 0 0 1 1 1 }
    alert_rule_test:
      - alertname: OpConductorChainHalted
        eval_time: 1m
        exp_alerts:
          - exp_labels: { cluster: main, state: halted, severity: critical }
            exp_annotations:
              summary: The chain of main is halted.
              description: >-
                Act now. While leadership rotates, blocks that the execution clients have lost can leave the Raft logs within
                minutes. `status` on a host says whether its watcher saves and replays them.
              runbook: docs/runbooks/chain-halted.md
      - { alertname: OpConductorChainHalted, eval_time: 2m, exp_alerts: [] }
      - alertname: OpConductorSplitBrain
        eval_time: 2m
        exp_alerts:
          - exp_labels: { cluster: main, state: split_brain, severity: critical }
            exp_annotations:
              summary: More than one sequencer of main is active.
              runbook: docs/runbooks/chain-halted.md
      - { alertname: OpConductorStateUnknown, eval_time: 4m, exp_alerts: [] }
      - alertname: OpConductorStateUnknown
        eval_time: 5m
        exp_alerts:
          - exp_labels: { cluster: main, state: unknown, severity: critical }
            exp_annotations:
              summary: The state of main is unknown. The chain may be halted.
              runbook: docs/runbooks/chain-halted.md

  - name: a fault tolerance of 0 fires, except during a short restart and on a standby site
    interval: 1m
    input_series:
      - { series: 'op_conductor_init_fault_tolerance{cluster="main"}', values: 0x20 }
      - { series: 'op_conductor_init_cluster_state{cluster="main",state="standby"}', values: 0x20 }
      - { series: 'op_conductor_init_cluster_state{cluster="main",state="degraded"}', values: 1x20 }
      - { series: 'op_conductor_init_fault_tolerance{cluster="restarted"}', values: 1 1 0 0 0 0 1x14 }
      - { series: 'op_conductor_init_fault_tolerance{cluster="spare"}', values: 0x20 }
      - { series: 'op_conductor_init_cluster_state{cluster="spare",state="standby"}', values: 1x20 }
    alert_rule_test:
      - alertname: OpConductorNoFaultTolerance
        eval_time: 5m
        exp_alerts:
          - exp_labels: { cluster: main, severity: warning }
            exp_annotations:
              summary: One more failure in main can halt the chain.
              runbook: docs/runbooks/chain-halted.md
      - { alertname: OpConductorDegraded, eval_time: 14m, exp_alerts: [] }
      - alertname: OpConductorDegraded
        eval_time: 15m
        exp_alerts:
          - exp_labels: { cluster: main, state: degraded, severity: warning }
            exp_annotations:
              summary: "The cluster main is producing blocks, but has a problem."
              runbook: docs/runbooks/chain-halted.md

  - name: a standby fires unless its target declares it
    interval: 1m
    input_series:
      - { series: 'op_conductor_init_cluster_state{cluster="main",state="standby"}', values: 1x9 }
      - { series: 'op_conductor_init_cluster_state{cluster="spare",state="standby",standby="true"}', values: 1x9 }
    alert_rule_test:
      - alertname: OpConductorUnexpectedStandby
        eval_time: 5m
        exp_alerts:
          - exp_labels: { cluster: main, state: standby, severity: warning }
            exp_annotations:
              summary: "The cluster main is paused, and does not control the active sequencer."
              runbook: docs/runbooks/chain-halted.md

  - name: a state that keeps changing fires, until the cluster has been healthy for 5 minutes
    interval: 1m
    input_series:
      - { series: 'op_conductor_init_cluster_state{cluster="main",state="healthy"}', values: 0x29 1x10 }
      - { series: 'op_conductor_init_cluster_state{cluster="main",state="degraded"}', values: 1x3 0 1x3 0 1x3 0 1x3 0 1x3 0 1x3 0 0x10 }
      - { series: 'op_conductor_init_cluster_state{cluster="main",state="unknown"}', values: 0x3 1 0x3 1 0x3 1 0x3 1 0x3 1 0x3 1 0x10 }
      - { series: 'op_conductor_init_cluster_state{cluster="flapping",state="healthy"}', values: 0x3 1 0x3 1 0x3 1 0x3 1 0x3 1 0x3 1 1x10 }
      - { series: 'op_conductor_init_cluster_state{cluster="flapping",state="degraded"}', values: 1x3 0 1x3 0 1x3 0 1x3 0 1x3 0 1x3 0 0x10 }
    alert_rule_test:
      - { alertname: OpConductorUnstable, eval_time: 23m, exp_alerts: [] }
      - alertname: OpConductorUnstable
        eval_time: 29m
        exp_alerts:
          - exp_labels: { cluster: main, severity: warning }
            exp_annotations:
              summary: "The cluster main keeps changing its state, and is often not healthy."
              runbook: docs/runbooks/chain-halted.md
          - exp_labels: { cluster: flapping, severity: warning }
            exp_annotations:
              summary: "The cluster flapping keeps changing its state, and is often not healthy."
              runbook: docs/runbooks/chain-halted.md
      - { alertname: OpConductorUnstable, eval_time: 35m, exp_alerts: [] }

  - name: a steady state raises only its own alert, and a rolling restart or a declared standby none
    interval: 1m
    input_series:
      - { series: 'op_conductor_init_cluster_state{cluster="degraded",state="healthy"}', values: 0x59 1x60 }
      - { series: 'op_conductor_init_cluster_state{cluster="degraded",state="degraded"}', values: 1x59 0x60 }
      - { series: 'op_conductor_init_cluster_state{cluster="unknown",state="healthy"}', values: 0x59 1x60 }
      - { series: 'op_conductor_init_cluster_state{cluster="unknown",state="unknown"}', values: 1x59 0x60 }
      - { series: 'op_conductor_init_cluster_state{cluster="halted",state="healthy"}', values: 0x59 1x60 }
      - { series: 'op_conductor_init_cluster_state{cluster="halted",state="halted"}', values: 1x59 0x60 }
      - { series: 'op_conductor_init_cluster_state{cluster="split_brain",state="healthy"}', values: 0x59 1x60 }
      - { series: 'op_conductor_init_cluster_state{cluster="split_brain",state="split_brain"}', values: 1x59 0x60 }
      - { series: 'op_conductor_init_cluster_state{cluster="standby",state="healthy"}', values: 0x59 1x60 }
      - { series: 'op_conductor_init_cluster_state{cluster="standby",state="standby"}', values: 1x59 0x60 }
      - { series: 'op_conductor_init_cluster_state{cluster="spare",state="healthy",standby="true"}', values: 0x120 }
      - { series: 'op_conductor_init_cluster_state{cluster="spare",state="standby",standby="true"}', values: 1x120 }
      - { series: 'op_conductor_init_cluster_state{cluster="restarted",state="healthy"}', values: 1x9 0x3 1 0x3 1 0x3 1x96 }
      - { series: 'op_conductor_init_cluster_state{cluster="restarted",state="degraded"}', values: 0x9 1x3 0 1x3 0 1x3 0x96 }
    promql_expr_test:
      - expr: group by (cluster, alertname) (count_over_time(ALERTS{alertstate="firing",cluster!=""}[2h]))
        eval_time: 2h
        exp_samples:
          - { labels: '{cluster="degraded",alertname="OpConductorDegraded"}', value: 1 }
          - { labels: '{cluster="unknown",alertname="OpConductorStateUnknown"}', value: 1 }
          - { labels: '{cluster="halted",alertname="OpConductorChainHalted"}', value: 1 }
          - { labels: '{cluster="split_brain",alertname="OpConductorSplitBrain"}', value: 1 }
          - { labels: '{cluster="standby",alertname="OpConductorUnexpectedStandby"}', value: 1 }

  - name: an op-node that cannot be checked fires, except during a restart
    interval: 1m
    input_series:
      - { series: 'op_conductor_init_not_checked{cluster="main",id="op_node_rpc",server="s1"}', values: 1x20 }
      - { series: 'op_conductor_init_not_checked{cluster="main",id="op_node_rpc",server="s2"}', values: _x10 1x5 stale }
      - { series: 'op_conductor_init_not_checked{cluster="main",id="other"}', values: 1x20 }
    alert_rule_test:
      - { alertname: OpConductorOpNodeNotChecked, eval_time: 14m, exp_alerts: [] }
      - alertname: OpConductorOpNodeNotChecked
        eval_time: 15m
        exp_alerts:
          - exp_labels: { cluster: main, id: op_node_rpc, server: s1, severity: warning }
            exp_annotations:
              summary: The op-node of s1 in main gives no response at its URL in the members file.
              runbook: docs/reference/status.md#alerts

  - name: a file that is no longer updated is stale
    interval: 1m
    input_series:
      - { series: 'op_conductor_init_status_timestamp_seconds{cluster="main"}', values: 0 60 120x10 }
    alert_rule_test:
      - { alertname: OpConductorStatusStale, eval_time: 6m, exp_alerts: [] }
      - alertname: OpConductorStatusStale
        eval_time: 7m
        exp_alerts:
          - exp_labels: { cluster: main, severity: warning }
            exp_annotations:
              summary: The status of main has not been updated for more than 5 minutes.
              runbook: docs/guides/monitoring.md#alert-with-prometheus

  - name: a wrong clock of the host neither raises nor hides staleness
    interval: 1m
    input_series:
      - { series: 'op_conductor_init_status_timestamp_seconds{cluster="slow"}', values: -3600+60x12 }
      - { series: 'op_conductor_init_status_timestamp_seconds{cluster="fast"}', values: 3600x12 }
    alert_rule_test:
      - alertname: OpConductorStatusStale
        eval_time: 8m
        exp_alerts:
          - exp_labels: { cluster: fast, severity: warning }
            exp_annotations:
              summary: The status of fast has not been updated for more than 5 minutes.
              runbook: docs/guides/monitoring.md#alert-with-prometheus

  - name: one host or one directory stops reporting while another continues
    interval: 1m
    input_series:
      - { series: 'op_conductor_init_status_timestamp_seconds{instance="a",cluster="main"}', values: 0+60x70 }
      - { series: 'op_conductor_init_status_timestamp_seconds{instance="b",cluster="main"}', values: 0 60 stale }
      - { series: 'op_conductor_init_backups{instance="a",directory="/backups"}', values: 1x70 }
      - { series: 'op_conductor_init_backups{instance="b",directory="/backups"}', values: 1 1 stale }
      - { series: 'op_conductor_init_backups{instance="a",directory="/unmounted"}', values: 1 1 stale }
    alert_rule_test:
      - alertname: OpConductorStatusMissing
        eval_time: 7m
        exp_alerts:
          - exp_labels: { instance: b, severity: warning }
            exp_annotations:
              summary: The metrics of `op-conductor-init status` are missing.
              runbook: docs/guides/monitoring.md#alert-with-prometheus
      - alertname: OpConductorBackupMetricsMissing
        eval_time: 62m
        exp_alerts:
          - exp_labels: { instance: a, directory: /unmounted, severity: warning }
            exp_annotations:
              summary: The metrics of `op-conductor-init backups list /unmounted` are missing.
              runbook: docs/guides/monitoring.md#alert-with-prometheus
          - exp_labels: { instance: b, directory: /backups, severity: warning }
            exp_annotations:
              summary: The metrics of `op-conductor-init backups list /backups` are missing.
              runbook: docs/guides/monitoring.md#alert-with-prometheus

  - name: no host has ever reported
    interval: 1m
    input_series:
      - { series: 'up{instance="a"}', values: 1x60 }
    alert_rule_test:
      - alertname: OpConductorStatusMissing
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: The metrics of `op-conductor-init status` are missing.
              runbook: docs/guides/monitoring.md#alert-with-prometheus
      - alertname: OpConductorBackupMetricsMissing
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: The metrics of `op-conductor-init backups list` are missing.
              runbook: docs/guides/monitoring.md#alert-with-prometheus

  - name: new backups of one server keep the same block
    interval: 1m
    input_series:
      - { series: 'op_conductor_init_latest_backup_timestamp_seconds{directory="/backups",server="frozen"}', values: 0x1200 72000x400 }
      - { series: 'op_conductor_init_latest_backup_block_timestamp_seconds{directory="/backups",server="frozen"}', values: 0x1601 }
      - { series: 'op_conductor_init_latest_backup_timestamp_seconds{directory="/backups",server="current"}', values: 0x1200 72000x400 }
      - { series: 'op_conductor_init_latest_backup_block_timestamp_seconds{directory="/backups",server="current"}', values: 0x1200 71998x400 }
      - { series: 'op_conductor_init_latest_backup_timestamp_seconds{directory="/backups",server="stopped"}', values: 90x1601 }
      - { series: 'op_conductor_init_latest_backup_block_timestamp_seconds{directory="/backups",server="stopped"}', values: 0x1601 }
    alert_rule_test:
      - { alertname: OpConductorBackupDataTooOld, eval_time: 26h1m, exp_alerts: [] }
      - alertname: OpConductorBackupDataTooOld
        eval_time: 26h11m
        exp_alerts:
          - exp_labels: { directory: /backups, server: frozen, severity: warning }
            exp_annotations:
              summary: The latest backup of frozen in /backups is recent, but its latest block is older than 26 hours.
              runbook: docs/guides/backup-restore.md#create-a-backup

  - name: the backups of one server stop, and another directory is empty
    interval: 1m
    input_series:
      - { series: 'op_conductor_init_backups{directory="/backups"}', values: 2x1570 }
      - { series: 'op_conductor_init_latest_backup_timestamp_seconds{directory="/backups",server="s1"}', values: 0x1440 86400x130 }
      - { series: 'op_conductor_init_latest_backup_timestamp_seconds{directory="/backups",server="s2"}', values: 0x1570 }
      - { series: 'op_conductor_init_backup_missing{directory="/backups",server="s3"}', values: 1x1570 }
      - { series: 'op_conductor_init_backups{directory="/empty"}', values: 0x1570 }
    alert_rule_test:
      - { alertname: OpConductorBackupTooOld, eval_time: 26h, exp_alerts: [] }
      - alertname: OpConductorBackupTooOld
        eval_time: 26h1m
        exp_alerts:
          - exp_labels: { directory: /backups, server: s2, severity: warning }
            exp_annotations:
              summary: The latest backup of s2 in /backups is older than 26 hours.
              runbook: docs/guides/backup-restore.md#create-a-backup
      - alertname: OpConductorBackupMissing
        eval_time: 1h
        exp_alerts:
          - exp_labels: { directory: /empty, severity: warning }
            exp_annotations:
              summary: There is no usable backup in /empty.
              runbook: docs/guides/backup-restore.md#create-a-backup
          - exp_labels: { directory: /backups, server: s3, severity: warning }
            exp_annotations:
              summary: There is no usable backup of s3 in /backups.
              runbook: docs/guides/backup-restore.md#create-a-backup

  - name: a backup is invalid, another is unreadable, and the verification stops
    interval: 1m
    input_series:
      - { series: 'op_conductor_init_backup_valid{directory="/backups",backup="old"}', values: 0x10 }
      - { series: 'op_conductor_init_backup_valid{directory="/backups",backup="new"}', values: 1x10 }
      - { series: 'op_conductor_init_backups_not_checked{directory="/backups"}', values: 0x10 }
      - { series: 'op_conductor_init_backups_verify_timestamp_seconds{directory="/backups"}', values: 0x10 }
      - { series: 'op_conductor_init_backups_not_checked{directory="/nfs"}', values: 1x10 }
    alert_rule_test:
      - alertname: OpConductorBackupInvalid
        eval_time: 1m
        exp_alerts:
          - exp_labels: { directory: /backups, backup: old, severity: warning }
            exp_annotations:
              summary: The backup old in /backups fails verification.
              runbook: docs/guides/backup-restore.md#verify-a-backup
      - alertname: OpConductorBackupNotVerified
        eval_time: 1m
        exp_alerts:
          - exp_labels: { directory: /nfs, severity: warning }
            exp_annotations:
              summary: Some backups in /nfs are not being verified.
              runbook: docs/guides/backup-restore.md#verify-a-backup
      - alertname: OpConductorBackupNotVerified
        eval_time: 26h1m
        exp_alerts:
          - exp_labels: { directory: /backups, severity: warning }
            exp_annotations:
              summary: Some backups in /backups are not being verified.
              runbook: docs/guides/backup-restore.md#verify-a-backup

  - name: a watcher that does not save fires whatever its state, and one that only saves does not
    interval: 1m
    input_series:
      - { series: 'op_conductor_init_watcher_state{cluster="main",server="s1",state="protected"}', values: 1 0x6 1 }
      - { series: 'op_conductor_init_watcher_state{cluster="main",server="s1",state="saves_only"}', values: 0x8 }
      - { series: 'op_conductor_init_watcher_state{cluster="main",server="s1",state="cannot_save"}', values: 0 1x2 0x4 }
      - { series: 'op_conductor_init_watcher_state{cluster="main",server="s1",state="no_recent_record"}', values: 0x3 1x3 0 }
      - { series: 'op_conductor_init_watcher_state{cluster="main",server="s2",state="protected"}', values: 0x8 }
      - { series: 'op_conductor_init_watcher_state{cluster="main",server="s2",state="saves_only"}', values: 1x8 }
    alert_rule_test:
      - { alertname: OpConductorWatcherNotSaving, eval_time: 5m, exp_alerts: [] }
      - alertname: OpConductorWatcherNotSaving
        eval_time: 6m
        exp_alerts:
          - exp_labels: { cluster: main, server: s1, severity: warning }
            exp_annotations:
              summary: No watcher is seen to save the blocks of s1 in main.
              runbook: docs/reference/watcher-checks.md#reasons
      - { alertname: OpConductorWatcherNotSaving, eval_time: 8m, exp_alerts: [] }

  - name: replaced blocks fire at once, and the alert expires
    interval: 1m
    input_series:
      - { series: 'op_conductor_init_replaced_blocks{cluster="main",server="s1"}', values: 0 6x14 0x20 }
    alert_rule_test:
      - { alertname: OpConductorBlocksReplaced, eval_time: 0m, exp_alerts: [] }
      - alertname: OpConductorBlocksReplaced
        eval_time: 1m
        exp_alerts:
          - exp_labels: { cluster: main, server: s1, severity: warning }
            exp_annotations:
              summary: Committed blocks of main were replaced.
              runbook: docs/reference/status.md#replaced-blocks
      - { alertname: OpConductorBlocksReplaced, eval_time: 31m, exp_alerts: [] }

  - name: an op-node that stays ahead of Raft fires, except on a standby site
    interval: 1m
    input_series:
      - { series: 'op_conductor_unsafe_head_number{instance="bypassed",source="node"}', values: 1000+30x10 }
      - { series: 'op_conductor_unsafe_head_number{instance="bypassed",source="raft"}', values: 1000x10 }
      - { series: 'op_conductor_unsafe_head_number{instance="follower",source="node"}', values: 1002+30x10 }
      - { series: 'op_conductor_unsafe_head_number{instance="follower",source="raft"}', values: 1000+30x10 }
      - { series: 'op_conductor_unsafe_head_number{instance="lagging",source="node"}', values: 1000x10 }
      - { series: 'op_conductor_unsafe_head_number{instance="lagging",source="raft"}', values: 1000+30x10 }
      - { series: 'op_conductor_unsafe_head_number{instance="restarted",source="node"}', values: 1000+30x10 }
      - { series: 'op_conductor_unsafe_head_number{instance="restarted",source="raft"}', values: 1000 1000 1060+30x8 }
      - { series: 'op_conductor_unsafe_head_number{instance="site",source="node",standby="true"}', values: 1000+30x10 }
      - { series: 'op_conductor_unsafe_head_number{instance="site",source="raft",standby="true"}', values: 1000x10 }
    alert_rule_test:
      - { alertname: OpConductorRaftBypassed, eval_time: 2m, exp_alerts: [] }
      - alertname: OpConductorRaftBypassed
        eval_time: 3m
        exp_alerts:
          - exp_labels: { instance: bypassed, severity: warning }
            exp_annotations:
              summary: The op-node of bypassed has blocks that its Raft log lacks.
              description: >-
                If this holds for every server, the sequencer bypasses Raft, as after admin_overrideLeader, and no other server
                can take over. If it holds for one server, that server receives no Raft entries.
              runbook: docs/runbooks/chain-halted.md#return-to-raft-after-an-override
