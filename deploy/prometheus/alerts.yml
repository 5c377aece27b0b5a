# Alert rules for the metrics of `status`, `backups` and op-conductor. See docs/guides/monitoring.md.
#
# The durations assume that `status` runs every minute, and that a backup is created every day.
#
# The annotation `runbook` is the path of a document in the repository of op-conductor-init. If you serve these documents, add
# their address as `runbook_url`.
groups:
  - name: op-conductor-cluster
    rules:
      # `status` has already waited for longer than an election, so the first two alerts have no delay.
      # A failover that the health check triggers halts the chain for --healthcheck.unsafe-interval,
      # and can raise this alert for one check. `for: 90s` hides that, and delays every other halt.
      - alert: OpConductorChainHalted
        expr: op_conductor_init_cluster_state{state="halted"} == 1
        labels:
          severity: critical
        annotations:
          summary: The chain of {{ $labels.cluster }} is halted.
          description: >-
            Act now. While leadership rotates, blocks that the execution clients have lost can leave the Raft logs within
            minutes. `status` on a host says whether its watcher saves and replays them.
          runbook: docs/runbooks/chain-halted.md

      - alert: OpConductorSplitBrain
        expr: op_conductor_init_cluster_state{state="split_brain"} == 1
        labels:
          severity: critical
        annotations:
          summary: More than one sequencer of {{ $labels.cluster }} is active.
          runbook: docs/runbooks/chain-halted.md

      # The state can be unknown during a halt, for example if most servers are unreachable.
      - alert: OpConductorStateUnknown
        expr: op_conductor_init_cluster_state{state="unknown"} == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: The state of {{ $labels.cluster }} is unknown. The chain may be halted.
          runbook: docs/runbooks/chain-halted.md

      # All servers of a standby site are paused on purpose.
      - alert: OpConductorNoFaultTolerance
        expr: |
          op_conductor_init_fault_tolerance == 0
            unless ignoring (state) op_conductor_init_cluster_state{state="standby"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: One more failure in {{ $labels.cluster }} can halt the chain.
          runbook: docs/runbooks/chain-halted.md

      - alert: OpConductorDegraded
        expr: op_conductor_init_cluster_state{state="degraded"} == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The cluster {{ $labels.cluster }} is producing blocks, but has a problem.
          runbook: docs/runbooks/chain-halted.md

      # A broken cluster can look like a standby. Give the scrape targets of a real standby site the
      # label standby="true".
      - alert: OpConductorUnexpectedStandby
        expr: op_conductor_init_cluster_state{state="standby", standby!="true"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The cluster {{ $labels.cluster }} is paused, and does not control the active sequencer.
          runbook: docs/runbooks/chain-halted.md

      # Each alert above waits for one state, and starts again when the state changes. This one counts
      # the minutes in any state other than healthy or a declared standby. It ends 5 minutes after the
      # last of them, and stays silent if one of those alerts has reported the same period.
      - alert: OpConductorUnstable
        expr: |
          sum without (state) (
            count_over_time(
              (
                op_conductor_init_cluster_state{state="healthy"} == 0
                  unless ignoring (state) op_conductor_init_cluster_state{state="standby", standby="true"} == 1
              )[30m:1m]
            ) >= 15
            and min_over_time(op_conductor_init_cluster_state{state="healthy"}[5m]) == 0
          )
          unless on (instance, cluster) count_over_time(ALERTS{
            alertname=~"OpConductor(ChainHalted|SplitBrain|StateUnknown|Degraded|UnexpectedStandby)",
            alertstate="firing"
          }[30m])
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The cluster {{ $labels.cluster }} keeps changing its state, and is often not healthy.
          runbook: docs/runbooks/chain-halted.md

      # node_exporter keeps serving the last file if the job that writes it has stopped. The
      # timestamp is compared with its own earlier value, because the host's clock may be wrong.
      - alert: OpConductorStatusStale
        expr: op_conductor_init_status_timestamp_seconds == op_conductor_init_status_timestamp_seconds offset 5m
        labels:
          severity: warning
        annotations:
          summary: The status of {{ $labels.cluster }} has not been updated for more than 5 minutes.
          runbook: docs/guides/monitoring.md#alert-with-prometheus

      # The first term finds a host that stopped reporting. The second one fires if no host reports.
      - alert: OpConductorStatusMissing
        expr: |
          group by (instance) (last_over_time(op_conductor_init_status_timestamp_seconds[1d]))
            unless on (instance) op_conductor_init_status_timestamp_seconds
          or absent(last_over_time(op_conductor_init_status_timestamp_seconds[1d]))
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The metrics of `op-conductor-init status` are missing.
          runbook: docs/guides/monitoring.md#alert-with-prometheus

  - name: op-conductor-checks
    rules:
      # The cluster can still be reported as healthy, although a second sequencer would not be found.
      - alert: OpConductorOpNodeNotChecked
        expr: op_conductor_init_not_checked{id="op_node_rpc"} == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The op-node of {{ $labels.server }} in {{ $labels.cluster }} gives no response at its URL in the members file.
          runbook: docs/reference/status.md#alerts

  - name: op-conductor-blocks
    rules:
      # A watcher that `status` cannot see counts too. The sum keeps the delay running while the state changes.
      - alert: OpConductorWatcherNotSaving
        expr: sum without (state) (op_conductor_init_watcher_state{state=~"protected|saves_only"}) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: No watcher is seen to save the blocks of {{ $labels.server }} in {{ $labels.cluster }}.
          runbook: docs/reference/watcher-checks.md#reasons

      # `status` reports a replacement for at most 15 minutes, so this alert ends by itself.
      - alert: OpConductorBlocksReplaced
        expr: max_over_time(op_conductor_init_replaced_blocks[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: Committed blocks of {{ $labels.cluster }} were replaced.
          runbook: docs/reference/status.md#replaced-blocks

  # This group needs op-conductor's own metrics, which have the unsafe heads from v0.9.8.
  - name: op-conductor-own-metrics
    rules:
      # Each health check sets both series. op-node gets a block only after Raft has committed it, but a
      # follower can apply the entry a moment later. The op-nodes of a standby site follow another sequencer.
      - alert: OpConductorRaftBypassed
        expr: |
          op_conductor_unsafe_head_number{source="node", standby!="true"}
            - ignoring (source) op_conductor_unsafe_head_number{source="raft"} > 2
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The op-node of {{ $labels.instance }} has blocks that its Raft log lacks.
          description: >-
            If this holds for every server, the sequencer bypasses Raft, as after admin_overrideLeader, and no other server
            can take over. If it holds for one server, that server receives no Raft entries.
          runbook: docs/runbooks/chain-halted.md#return-to-raft-after-an-override

  - name: op-conductor-backups
    rules:
      # This alert also fires if the metrics are stale, because the reported backup keeps aging.
      - alert: OpConductorBackupTooOld
        expr: time() - op_conductor_init_latest_backup_timestamp_seconds > 26 * 60 * 60
        labels:
          severity: warning
        annotations:
          summary: The latest backup of {{ $labels.server }} in {{ $labels.directory }} is older than 26 hours.
          runbook: docs/guides/backup-restore.md#create-a-backup

      # A job that has stopped fires only the previous alert. Together with the next one, the two alerts fire when
      # `backups list --max-age 26h` fails. Remove this rule for a standby cluster, which produces no blocks.
      - alert: OpConductorBackupDataTooOld
        expr: |
          time() - op_conductor_init_latest_backup_block_timestamp_seconds > 26 * 60 * 60
            unless time() - op_conductor_init_latest_backup_timestamp_seconds > 26 * 60 * 60
        # A block is a little older than its backup, so the block of a stopped job reaches the limit first.
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The latest backup of {{ $labels.server }} in {{ $labels.directory }} is recent, but its latest block is older than 26 hours.
          runbook: docs/guides/backup-restore.md#create-a-backup

      - alert: OpConductorBackupMissing
        expr: |
          op_conductor_init_backups unless ignoring (server) op_conductor_init_latest_backup_timestamp_seconds
          or op_conductor_init_backup_missing
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: There is no usable backup{{ with $labels.server }} of {{ . }}{{ end }} in {{ $labels.directory }}.
          runbook: docs/guides/backup-restore.md#create-a-backup

      - alert: OpConductorBackupMetricsMissing
        expr: |
          group by (instance, directory) (last_over_time(op_conductor_init_backups[1d]))
            unless on (instance, directory) op_conductor_init_backups
          or absent(last_over_time(op_conductor_init_backups[1d]))
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The metrics of `op-conductor-init backups list{{ with $labels.directory }} {{ . }}{{ end }}` are missing.
          runbook: docs/guides/monitoring.md#alert-with-prometheus

  - name: op-conductor-backup-verification
    rules:
      - alert: OpConductorBackupInvalid
        expr: op_conductor_init_backup_valid == 0
        labels:
          severity: warning
        annotations:
          summary: The backup {{ $labels.backup }} in {{ $labels.directory }} fails verification.
          runbook: docs/guides/backup-restore.md#verify-a-backup

      - alert: OpConductorBackupNotVerified
        expr: |
          op_conductor_init_backups_not_checked > 0
          or time() - last_over_time(op_conductor_init_backups_verify_timestamp_seconds[7d]) > 26 * 60 * 60
        labels:
          severity: warning
        annotations:
          summary: Some backups in {{ $labels.directory }} are not being verified.
          runbook: docs/guides/backup-restore.md#verify-a-backup
