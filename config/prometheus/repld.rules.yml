# Alerting rules for Prometheus 2.29 or newer, for any number of clusters. Copy this file to /etc/prometheus, and add
# to prometheus.yml:
#   rule_files: [repld.rules.yml]
#   scrape_configs:
#     - job_name: repld
#       scrape_interval: 15s
#       static_configs: [{targets: ["10.0.0.11:8432", "10.0.0.12:8432", "10.0.0.19:8432"]}]
# Each node needs http.listen in its repld.yaml. repld sets the label "cluster"; do not set it in the scrape config.
#
# critical: clients cannot write, or soon will not be able to. warning: writes work, but the next failure may stop them.
# info: no action is needed.
# "docs" names a page of repld's manual. With a longer scrape_interval, raise each "for: 1m" to four intervals.
groups:
  - name: repld
    rules:
      # The second clause covers a cluster in which no node can be scraped. It fires for three days, also after a cluster
      # is decommissioned.
      - alert: RepldNoPrimary
        expr: |
          sum by (cluster) (repld_primary{cluster!=""}) == 0
          or 0 * sum by (cluster) (last_over_time(repld_primary{cluster!=""}[3d])) unless on (cluster) repld_primary
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has no writable primary, or Prometheus cannot reach it. Run \"replctl cluster explain\"."
          docs: docs/recover.md#no-primary

      - alert: RepldTwoPrimaries
        expr: sum by (cluster) (repld_primary{cluster!=""}) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: {{ $value }} nodes report that they are the writable primary."
          docs: docs/recover.md

      # Commits wait briefly in every synchronous cluster. This fires only if too few standbys remain to confirm them.
      - alert: RepldCommitsWait
        expr: |
          repld_waiting_commits > 0 unless on (cluster) repld_member_streaming == 1
          or repld_waiting_commits > 0 and on (cluster, node) repld_synchronous_standbys < repld_synchronous_required
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: commits on {{ $labels.node }} are blocked because too few synchronous standbys are streaming."
          docs: docs/recover.md#commits-wait

      # Any other reason, also while no client is trying. With the reason "other", repld does not know.
      - alert: RepldCannotCommit
        expr: |
          max by (cluster, node) (repld_commits_possible{reason!="other"}) == 0
          unless on (cluster) ALERTS{alertname=~"RepldNoPrimary|RepldCommitsWait", alertstate="firing"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: clients cannot commit on {{ $labels.node }}{{ range printf `repld_commits_possible{cluster=%q} == 0` $labels.cluster | query }} ({{ .Labels.reason }}){{ end }}. Run \"replctl cluster show\"."
          docs: docs/recover.md

      # RepldDataLost: an acknowledged commit is gone, or may be. In synchronous mode it fires only once that is known, unless
      # synchronous_commit was below "on" for the server, a role, a database or a subscription.
      # The threshold ignores the WAL page that every server writes itself. Resolves when the member returns.
      - alert: RepldDataLost
        expr: max by (cluster, member) (repld_member_lost_bytes) > 8192
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }} failed over without {{ $value | humanize1024 }}B of WAL that only {{ $labels.member }} has. Those transactions are lost, including acknowledged commits. Once it has rejoined, replctl cluster lost lists their rows."
          docs: docs/lost-rows.md#see-what-was-lost

      # The same while the amount is unknown.
      - alert: RepldDataLost
        expr: max by (cluster, member) (repld_member_lost_bytes) <= 8192 and on (cluster) repld_failover_timestamp_seconds{loss!="none",synchronous=""}
        labels: {severity: warning, amount: unknown}
        annotations:
          summary: "Cluster {{ $labels.cluster }} failed over, and the last acknowledged commits may exist only on {{ $labels.member }}. Bring it back to find out."
          docs: docs/lost-rows.md#see-what-was-lost

      # Once that member has rejoined, its discarded transactions are counted. This fires until the loss is acknowledged.
      - alert: RepldDataLost
        expr: max by (cluster, member) (repld_lost_transactions) > 0
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has lost {{ $value }} transactions that {{ $labels.member }} had. Run replctl cluster lost to list their rows, and then replctl cluster lost --acknowledge."
          docs: docs/lost-rows.md#see-what-was-lost

      - alert: RepldTailDiscarded
        expr: |
          last_over_time(repld_given_up_transactions[1h]) > 0 and time() - last_over_time(repld_given_up_timestamp_seconds[1h]) < 3600
          and last_over_time(repld_given_up_timestamp_seconds[1h]) == last_over_time(repld_given_up_unacknowledged_timestamp_seconds[1h])
        labels: {severity: info}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: {{ $labels.node }} discarded {{ $value }} transactions when it rejoined. No client had been told that they had committed."
          docs: docs/lost-rows.md#see-what-was-lost

      # Every failover fires one of the next two for an hour, even if repld restarts.
      - alert: RepldFailover
        expr: |
          time() - max by (cluster, failed, promoted, timeline) (max_over_time(repld_failover_timestamp_seconds{loss="none"}[1h])
          or max_over_time(repld_failover_timestamp_seconds{synchronous="true"}[1h])) < 3600
        labels: {severity: info}
        annotations:
          summary: "Cluster {{ $labels.cluster }} failed over from {{ $labels.failed }} to {{ $labels.promoted }} with no known loss. Run \"replctl cluster explain\"."
          docs: docs/recover.md

      # In asynchronous mode, the loss is unknown while the failed host is away.
      - alert: RepldFailover
        expr: |
          time() - max by (cluster, failed, promoted, timeline) (max_over_time(repld_failover_timestamp_seconds{loss!="none",synchronous=""}[1h])) < 3600
          unless on (cluster, timeline) max_over_time(repld_failover_timestamp_seconds{loss="none"}[1h])
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} failed over from {{ $labels.failed }} to {{ $labels.promoted }}, and may have lost commits. Run \"replctl cluster explain\"."
          docs: docs/recover.md

      # One alert for each reason why no other node could take over.
      - alert: RepldNoFailover
        expr: max by (cluster) (repld_paused) == 1
        for: 4h
        labels: {severity: warning, reason: paused}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has been paused for hours; automatic failover is disabled. Run \"replctl cluster resume\"."
          docs: docs/maintenance.md#pause-for-maintenance

      - alert: RepldNoFailover
        expr: |
          max by (cluster) (repld_voters_reached) <= (max by (cluster) (repld_voters) + 1) / 2
          and count by (cluster) (group by (cluster, member) (repld_member_reachable)) > 1
        for: 5m
        labels: {severity: warning, reason: voters}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: only {{ $value }} voters are reachable. If the primary's host fails, there will be no majority for a failover."
          docs: docs/recover.md#the-majority-is-lost

      # A standby that is down exports no metrics. A pause and failover_limit have their own rules; manual mode is intentional.
      - alert: RepldNoFailover
        expr: |
          max by (cluster) (repld_candidate) == 0 unless on (cluster) repld_candidate{reason=~"paused|manual|failover_limit"}
          or max by (cluster) (repld_member_streaming) == 0
          and count by (cluster) (group by (cluster, member) (repld_member_streaming)) > 1
        for: 5m
        labels: {severity: warning, reason: standbys}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: no standby is eligible for failover.{{ range printf `repld_candidate{cluster=%q} == 0` $labels.cluster | query }} {{ .Labels.node }}: {{ .Labels.reason }}.{{ end }}"
          docs: docs/recover.md#a-node-does-not-come-back

      - alert: RepldNoFailover
        expr: max by (cluster) (repld_failover_limit_seconds) > 0
        labels: {severity: critical, reason: failover_limit}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: failover_limit is reached; automatic failover is disabled for {{ $value | humanizeDuration }}. Find the cause, then run \"replctl cluster resume --acknowledge\"."
          docs: docs/recover.md#no-primary

      # Only nodes with quorum count, because an isolated node sees every other one as unreachable.
      - alert: RepldMemberAway
        expr: max by (cluster, member) (repld_member_reachable and on (cluster, node) repld_quorum == 1) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: {{ $labels.member }} is unreachable. Its host, its repld or the network is down."
          docs: docs/recover.md#a-node-does-not-come-back

      - alert: RepldNeedsAPerson
        expr: repld_troubles{cluster!=""} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: repld on {{ $labels.node }} has a problem that needs manual action. Run \"replctl cluster show\"."
          docs: docs/recover.md

      # Also fires for a guard that is disabled in repld.yaml.
      - alert: RepldGuardDown
        expr: repld_guard_up{cluster!=""} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: {{ $labels.node }} has no guard. Its PostgreSQL will not be fenced if repld hangs."
          docs: docs/recover.md

      # Fires when "replctl doctor" starts to warn: 14 days before expiry, or with a fifth of a short lifetime left.
      - alert: RepldCertificateEnds
        expr: |
          clamp_min(repld_certificate_end_timestamp_seconds{cluster!=""} - time(), 0)
          and repld_certificate_renewal_timestamp_seconds < time()
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: the certificate of {{ $labels.node }} or of its CA expires in {{ $value | humanizeDuration }}."
          docs: docs/certificates.md#renew-a-certificate

      # Fires with a seventh of that time left (2 of 14 days), and after expiry.
      - alert: RepldCertificateEnds
        expr: |
          clamp_min(repld_certificate_end_timestamp_seconds{cluster!=""} - time(), 0)
          and (repld_certificate_end_timestamp_seconds - time()) * 7
            < repld_certificate_end_timestamp_seconds - repld_certificate_renewal_timestamp_seconds
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: the certificate of {{ $labels.node }} or of its CA expires in {{ $value | humanizeDuration }}."
          docs: docs/certificates.md#renew-a-certificate

      # 16 MB is the default of the setting max_lag. Replay that waits as configured is not a fault.
      - alert: RepldStandbyLags
        expr: repld_replication_lag_bytes > 16 * 1024 * 1024 unless on (cluster, node) repld_replay_held == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: {{ $labels.node }} is {{ $value | humanize1024 }}B behind the primary."
          docs: docs/monitoring.md#watch-a-cluster

      - alert: RepldReplayPaused
        expr: repld_replay_paused == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: WAL replay on {{ $labels.node }} is paused; reads are stale and WAL accumulates. Run \"replctl standby replay resume\" there."
          docs: docs/nodes.md#delay-pause-or-cascade-a-standby

      # WAL is waiting but none is replayed: replay is blocked by a query for too long, or stalled.
      - alert: RepldReplayStandsStill
        expr: |
          changes(repld_wal_replayed_bytes[5m]) == 0 and repld_wal_received_bytes > repld_wal_replayed_bytes
          unless on (cluster, node) repld_replay_paused == 1
          unless on (cluster, node) repld_replay_held == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: {{ $labels.node }} receives WAL but does not replay it. Check for a query that blocks replay."
          docs: docs/nodes.md#delay-pause-or-cascade-a-standby

      # [previous release] The second clause.
      - alert: RepldFewSynchronous
        expr: |
          repld_synchronous_standbys and repld_synchronous_degraded == 1
          or repld_synchronous_standbys < repld_synchronous_wanted unless repld_synchronous_degraded
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: fewer synchronous standbys are available ({{ $value }}) than the synchronous setting requires."
          docs: docs/recover.md#commits-wait

      # 16 files are 256 MB. A clean shutdown waits for them, and they fill the disk.
      - alert: RepldArchiveBacklog
        expr: repld_archive_waiting_files > 16 or repld_archive_failing == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: WAL archiving on {{ $labels.node }} is failing or falling behind. Check archive_command and the server log."
          docs: docs/backup.md

      # repld recreates its own slots immediately. The consumer of any other slot must be reinitialized.
      - alert: RepldSlotLost
        expr: repld_slot_lost == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: replication slot {{ $labels.slot }} on {{ $labels.node }} has lost WAL that its consumer needs."
          docs: docs/logical-slots.md

      - alert: RepldSlotNotReady
        expr: max without (standby) (repld_slot_ready) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: replication slot {{ $labels.slot }} is not ready on any standby. Run replctl cluster slots."
          docs: docs/logical-slots.md

      # The slot repld_rewind grows with the slot of an unreachable member, and needs no alert of its own.
      # So do the members' slots while a standby waits as configured; slot_retention limits them.
      - alert: RepldSlotGrows
        expr: |
          repld_slot_kept_bytes{slot!="repld_rewind"} > 1024 * 1024 * 1024
          unless (repld_slot_kept_bytes{slot=~"repld_[0-9]+"} and on (cluster) repld_replay_held == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: replication slot {{ $labels.slot }} retains {{ $value | humanize1024 }}B of WAL on {{ $labels.node }}. Its consumer is disconnected or slow."
          docs: docs/logical-slots.md
