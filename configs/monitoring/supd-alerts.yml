# Alerting rules for supd's /v1/metrics. They require a scrape interval of 30 s or less. The "command" annotation of
# each alert is the first command to run when it fires.
#
# Only the leader reports metrics about sets and the cluster. Rules on those metrics use max by (...)
# (last_over_time(...[1m])), so that a leader change does not reset the alert.
groups:
  - name: supd-sets
    rules:
      # Does not fire during a rollout that is making progress, as long as a majority of the members are available.
      - alert: SupdSetUnavailable
        expr: |
          max by (job, namespace, statefulset) (last_over_time(supd_statefulset_condition{type="Available"}[1m])) == 0
          unless on (job, namespace, statefulset)
          last_over_time(supd_statefulset_condition{type="Progressing", reason=~"Deleting|StoppedByUser"}[1m])
          unless on (job, namespace, statefulset) (
            last_over_time(supd_statefulset_condition{type="Progressing", reason=~"RollingUpdate|RollingBack|Restarting"}[1m])
            unless on (job, namespace, statefulset) last_over_time(supd_statefulset_condition{type="Stalled"}[1m]) == 1
            and on (job, namespace, statefulset) 2 * last_over_time(supd_statefulset_replicas_available[1m]) > last_over_time(supd_statefulset_replicas[1m])
          )
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Set {{ $labels.statefulset }} has unavailable members.
          command: supctl explain sts/{{ $labels.statefulset }} -n {{ $labels.namespace }}

      - alert: SupdSetStalled
        expr: max by (job, namespace, statefulset) (last_over_time(supd_statefulset_condition{type="Stalled"}[1m])) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Set {{ $labels.statefulset }} has made no progress within its deadline.
          command: supctl explain sts/{{ $labels.statefulset }} -n {{ $labels.namespace }}

      - alert: SupdScaleDownHeld
        expr: |
          max by (job, namespace, statefulset) (last_over_time(supd_statefulset_condition{type="ScaleDownBlocked"}[1m])) == 1
          and on (job, namespace, statefulset)
          last_over_time(supd_statefulset_condition{type="Progressing", reason="ScalingDown"}[1m])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The scale-down of set {{ $labels.statefulset }} is blocked by an unhealthy member or a failing hook.
          command: supctl explain sts/{{ $labels.statefulset }} -n {{ $labels.namespace }}

      - alert: SupdNoPrimary
        expr: |
          max by (job, namespace, statefulset) (last_over_time(supd_statefulset_condition{type="HasPrimary"}[1m])) == 0
          or max by (job, namespace, statefulset) (ALERTS{alertname="SupdNoPrimary", alertstate="firing"})
          unless on (job) supd_raft_is_leader == 1
          unless on (job, namespace, statefulset) supd_statefulset_condition{type="HasPrimary"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Set {{ $labels.statefulset }} has no primary and accepts no writes.
          command: supctl explain sts/{{ $labels.statefulset }} -n {{ $labels.namespace }}

      # The delay excludes the moment after each promotion in which the replicas reconnect.
      # The alert continues until writes are known to work, or until a leader reports the set as stopped or deleted.
      # Three short outages within ten minutes count too.
      - alert: SupdWritesBlocked
        expr: |
          max by (job, namespace, statefulset) (last_over_time(supd_statefulset_writable[1m])) == 0
          and on (job, namespace, statefulset)
          last_over_time(supd_statefulset_condition{type="HasPrimary"}[1m]) == 1
          or max by (job, namespace, statefulset) (ALERTS{alertname="SupdWritesBlocked", alertstate="firing"})
          unless on (job, namespace, statefulset) supd_statefulset_writable == 1
          unless on (job, namespace, statefulset) (
            ALERTS{alertname="SupdWritesBlocked"}
            unless on (job, namespace, statefulset) last_over_time(supd_statefulset_condition{type="HasPrimary"}[1m])
            and on (job) supd_raft_is_leader == 1
          )
          or max by (job, namespace, statefulset) (resets(supd_statefulset_writable[10m])) >= 3
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: The primary of set {{ $labels.statefulset }} is running but cannot commit.
          command: supctl explain sts/{{ $labels.statefulset }} -n {{ $labels.namespace }}

      - alert: SupdCannotFailOver
        expr: |
          max by (job, namespace, statefulset) (last_over_time(supd_statefulset_condition{type="FailoverPossible"}[1m])) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: No replica of set {{ $labels.statefulset }} could take over if its primary failed.
          command: supctl explain sts/{{ $labels.statefulset }} -n {{ $labels.namespace }}

      # The unit of the lag depends on the database, so this fires on steady growth instead of a threshold.
      - alert: SupdReplicaFallingBehind
        expr: |
          min by (job, namespace, statefulset, member) (min_over_time(supd_replica_lag[4m]))
            > max by (job, namespace, statefulset, member) (max_over_time(supd_replica_lag[4m] offset 10m))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Replica {{ $labels.member }} is falling further behind its primary.
          command: supctl describe sts {{ $labels.statefulset }} -n {{ $labels.namespace }}

      # Does not fire for a set without a primary or without ready members, which has its own alerts.
      - alert: SupdServiceMisconfigured
        expr: max by (job, namespace, service) (last_over_time(supd_service_misconfigured[1m])) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Service {{ $labels.service }} cannot deliver connections.
          command: supctl status -n {{ $labels.namespace }}

      # Does not fire while the set is stopped, or if a retry succeeds within ten minutes.
      - alert: SupdBackupFailing
        expr: |
          max by (job, namespace, statefulset) (
            last_over_time(supd_statefulset_condition{type="BackedUp", reason=~"BackupFailed|BackupOverdue"}[1m])
          )
          unless on (job, namespace, statefulset)
          last_over_time(supd_statefulset_condition{type="Progressing", reason="StoppedByUser"}[1m])
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A backup of set {{ $labels.statefulset }} has failed or is overdue.
          command: supctl explain sts/{{ $labels.statefulset }} -n {{ $labels.namespace }}

      # The check runs every minute. A failover or a restart can make one run fail, so this waits for the retries.
      - alert: SupdArchiveCheckFailing
        expr: |
          max by (job, namespace, statefulset) (last_over_time(supd_archive_failing{backup="archive-check"}[1m])) == 1
          unless on (job, namespace, statefulset)
          last_over_time(supd_statefulset_condition{type="Progressing", reason="StoppedByUser"}[1m])
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: Recent changes to set {{ $labels.statefulset }} may not be recoverable, because the check of its archive fails or does not run.
          command: supctl status -n {{ $labels.namespace }}

      - alert: SupdRestoreTestFailing
        expr: |
          max by (job, namespace, statefulset) (last_over_time(supd_archive_failing{backup="archive-test"}[1m])) == 1
          unless on (job, namespace, statefulset)
          last_over_time(supd_statefulset_condition{type="Progressing", reason="StoppedByUser"}[1m])
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The restore test of set {{ $labels.statefulset }} has failed or is overdue.
          command: supctl status -n {{ $labels.namespace }}

      # Fires for a day, even if a new base backup has already bridged the gap.
      - alert: SupdArchiveGap
        expr: max by (job, namespace, statefulset) (last_over_time(supd_archive_recent_gap[1m])) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A part of the archive of set {{ $labels.statefulset }} is missing, so some earlier times cannot be restored.
          command: supctl describe sts {{ $labels.statefulset }} -n {{ $labels.namespace }}

      - alert: SupdArchiveInaccessible
        expr: max by (job, namespace, statefulset) (last_over_time(supd_archive_members_without_access[1m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A replica of set {{ $labels.statefulset }} cannot use the archive's repository.
          command: supctl status -n {{ $labels.namespace }}

      - alert: SupdMemberRestarting
        expr: sum by (job, namespace, statefulset, member) (increase(supd_member_restarts_total[15m])) > 2.5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.member }} has restarted at least three times in the last 15 minutes.
          command: supctl logs {{ $labels.member }} --previous -n {{ $labels.namespace }}

      # A certificate is renewed when 60 days are left.
      - alert: SupdMemberCertificateNotRenewed
        expr: |
          supd_member_certificate_failing == 1
          or supd_member_certificate_expiry_timestamp_seconds - time() < 55 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The TLS certificate of member {{ $labels.member }} has not been renewed.
          command: supctl describe member {{ $labels.member }} -n {{ $labels.namespace }}

      # The delay ignores a burst of connections that one check has seen.
      - alert: SupdDatabaseNearLimit
        expr: supd_member_notice{notice=~"connections|memory|transaction-age|multixact-age"} == 1
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: The database of member {{ $labels.member }} is close to a limit at which it refuses clients or writes.
          command: supctl status -n {{ $labels.namespace }}

      - alert: SupdVacuumHeldBack
        expr: supd_member_notice{notice=~"old-transaction|old-prepared-transaction"} == 1
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: A transaction on member {{ $labels.member }} has held back vacuum for more than an hour.
          command: supctl status -n {{ $labels.namespace }}

      - alert: SupdProgramOutdated
        expr: supd_member_program_outdated == 1
        for: 1h
        labels: {severity: info}
        annotations:
          summary: Member {{ $labels.member }} is running a program that has been replaced on disk.
          command: supctl restart {{ $labels.member }} -n {{ $labels.namespace }}

  - name: supd-disks
    rules:
      - alert: SupdVolumeAlmostFull
        expr: supd_volume_used_bytes / supd_volume_size_bytes > 0.9
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Volume {{ $labels.volume }} is using more than 90% of its declared size.
          command: supctl volume describe {{ $labels.volume }} -n {{ $labels.namespace }}

      # The next two alerts have a "volume" label if the disk is dedicated to that volume.
      - alert: SupdDiskAlmostFull
        expr: |
          min by (job, node, storage_class, namespace, volume) (
            supd_pool_free_bytes / supd_pool_size_bytes or supd_volume_disk_free_bytes / supd_volume_disk_size_bytes
          ) < 0.05
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A disk on node {{ $labels.node }} has less than 5% free space.
          command: supctl get volumes -A -o wide

      - alert: SupdDiskFillingUp
        expr: |
          min by (job, node, storage_class, namespace, volume) (
            predict_linear(supd_pool_free_bytes[6h], 86400) and supd_pool_free_bytes / supd_pool_size_bytes < 0.4
            or
            predict_linear(supd_volume_disk_free_bytes[6h], 86400) and supd_volume_disk_free_bytes / supd_volume_disk_size_bytes < 0.4
          ) < 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: A disk on node {{ $labels.node }} has less than 40% free space and is predicted to fill up within a day.
          command: supctl get volumes -A -o wide

  - name: supd-cluster
    rules:
      - alert: SupdNotScraped
        expr: up{job=~"supd(-.+)?"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}. The daemon is down, or the token or CA is out of date.
          command: supctl get nodes -o wide

      - alert: SupdNodeLost
        # After a clean shutdown, the host has five minutes to return.
        expr: |
          max by (job, node) (last_over_time(supd_node_state{state="Lost"}[1m])) == 1
          unless max by (job, node) (last_over_time(supd_node_shut_down[1m])) > min by (job, node) (min_over_time(supd_node_shut_down[4m]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} is lost.
          command: supctl explain node/{{ $labels.node }}

      - alert: SupdQuorumAtRisk
        expr: |
          max by (job) (last_over_time(supd_raft_voters_gone[1m])) > 0
          and max by (job) (last_over_time(supd_raft_voters_spare[1m])) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A voter is unreachable. If one more voter fails, the cluster will lose quorum.
          command: supctl cluster status

      - alert: SupdNoLeader
        expr: supd_raft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} has no leader. Either the node is disconnected or the cluster has lost quorum.
          command: supctl cluster status

      - alert: SupdAddressPoolAlmostFull
        expr: sum by (job) (supd_addresses_held) > 0.9 * max by (job) (supd_addresses)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: More than 90% of the address pool is allocated. New members cannot start once the pool is full.
          command: supctl cluster status

      - alert: SupdFrozen
        expr: max by (job) (last_over_time(supd_cluster_frozen[1m])) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The cluster is still frozen, so supd is not starting, stopping or moving members.
          command: supctl cluster unfreeze

      - alert: SupdStateDiffers
        expr: supd_state_differs == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The cluster state on node {{ $labels.node }} does not match the other nodes.
          command: supctl cluster status

      - alert: SupdNodeInTrouble
        expr: supd_raft_trouble == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} has an error that keeps it from participating in Raft.
          command: supctl cluster status

      - alert: SupdHostInTrouble
        expr: supd_host_trouble == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A setting or an old data path on node {{ $labels.node }} affects its members or their backups.
          command: supctl status

      - alert: SupdSnapshotFailing
        expr: supd_snapshot_trouble == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} cannot write its scheduled snapshot.
          command: supctl cluster status

      - alert: SupdSnapshotTooOld
        expr: |
          time() - max by (job) (supd_backup_last_success_timestamp_seconds{kind="snapshot"})
          > 2 * max by (job) (supd_backup_interval_seconds{kind="snapshot"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: No voter has written a snapshot for more than twice the snapshot interval.
          command: supctl cluster snapshot save supd.snapshot

      - alert: SupdCertificateExpiring
        expr: supd_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The certificate of node {{ $labels.node }} has not been renewed and expires within a week. Check the node's journal for the cause.
          command: supctl explain node/{{ $labels.node }}
