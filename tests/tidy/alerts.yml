# Cases for "promtool test rules": each alert fires for its fault and leaves the healthy cluster beside it alone; none
# fires in everyday work. Notation: 1x8 is 1 nine times; stale _x2 is a node that does not answer for three samples.
rule_files: [../../config/prometheus/repld.rules.yml]
evaluation_interval: 15s
tests:
  - name: a switchover from n1 to n2 after 10 min; for 45 s nobody is the primary
    interval: 15s
    input_series:
      - {series: 'repld_primary{cluster="a",node="n1"}', values: 1x39 0x79}
      - {series: 'repld_primary{cluster="a",node="n2"}', values: 0x42 1x76}
      - {series: 'repld_primary{cluster="a",node="w"}', values: 0x119}
      - {series: 'repld_paused{cluster="a",node="w"}', values: 0x119}
      - {series: 'repld_failover_limit_seconds{cluster="a",node="w"}', values: 0x119}
      - {series: 'repld_quorum{cluster="a",node="w"}', values: 1x39 0x2 1x76}
      - {series: 'repld_voters{cluster="a",node="w"}', values: 3x119}
      - {series: 'repld_voters_reached{cluster="a",node="w"}', values: 3x119}
      - {series: 'repld_member_reachable{cluster="a",node="w",member="n1"}', values: 1x119}
      - {series: 'repld_member_reachable{cluster="a",node="w",member="n2"}', values: 1x119}
      - {series: 'repld_member_streaming{cluster="a",node="w",member="n1"}', values: 0x45 1x73}
      - {series: 'repld_member_streaming{cluster="a",node="w",member="n2"}', values: 1x39 0x79}
      - {series: 'repld_guard_up{cluster="a",node="n1"}', values: 1x119}
      - {series: 'repld_guard_up{cluster="a",node="n2"}', values: 1x119}
      - {series: 'repld_waiting_commits{cluster="a",node="n1"}', values: 2x39 stale}
      - {series: 'repld_waiting_commits{cluster="a",node="n2"}', values: _x43 5x2 0x73}
      - {series: 'repld_replication_lag_bytes{cluster="a",node="n1"}', values: _x43 50000000x3 0x72}
      - {series: 'repld_wal_received_bytes{cluster="a",node="n1"}', values: 1000+1000x39 stale _x2 41000x3 42000+1000x72}
      - {series: 'repld_wal_replayed_bytes{cluster="a",node="n1"}', values: 1000+1000x39 stale _x2 40000x3 42000+1000x72}
      - {series: 'repld_wal_received_bytes{cluster="a",node="n2"}', values: 1000+1000x39 41000x3 42000+1000x75}
      - {series: 'repld_wal_replayed_bytes{cluster="a",node="n2"}', values: 900+1000x39 41000x3 42000+1000x75}
      - {series: 'repld_candidate{cluster="a",node="n2",reason=""}', values: 1x39 stale}
      - {series: 'repld_candidate{cluster="a",node="n1",reason="not_streaming"}', values: _x43 0x2 stale}
      - {series: 'repld_candidate{cluster="a",node="n1",reason=""}', values: _x46 1x72}
      - {series: 'repld_synchronous_wanted{cluster="a",node="n1"}', values: 1x39 stale}
      - {series: 'repld_synchronous_standbys{cluster="a",node="n1"}', values: 1x39 stale}
      - {series: 'repld_synchronous_required{cluster="a",node="n1"}', values: 1x39 stale}
      - {series: 'repld_synchronous_wanted{cluster="a",node="n2"}', values: _x43 1x75}
      - {series: 'repld_synchronous_standbys{cluster="a",node="n2"}', values: _x43 0x3 1x71}
      - {series: 'repld_synchronous_required{cluster="a",node="n2"}', values: _x43 1x75}
      - {series: 'repld_archive_waiting_files{cluster="a",node="n1"}', values: 1x39 20x10 0x67}
      - {series: 'repld_archive_failing{cluster="a",node="n1"}', values: 0x119}
      - {series: 'repld_slot_kept_bytes{cluster="a",node="n2",slot="repld_1"}', values: 0x39 2000000000x5 0x72}
      - {series: 'repld_slot_lost{cluster="a",node="n2",slot="repld_1"}', values: 0x119}
      - {series: 'repld_troubles{cluster="a",node="n1"}', values: 0x39 1x3 0x74}
      - {series: 'repld_given_up_transactions{cluster="a",node="n1"}', values: _x43 0x75}
      - {series: 'repld_given_up_timestamp_seconds{cluster="a",node="n1"}', values: _x43 645x75}
    promql_expr_test: &silent
      - {expr: 'count(repld_primary)', eval_time: 30m, exp_samples: [{labels: '{}', value: 3}]}
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[30m])', eval_time: 30m, exp_samples: []}

  - name: the daemon of the primary n1 is restarted after 10 min and does not answer for 45 s
    interval: 15s
    input_series:
      - {series: 'repld_primary{cluster="a",node="n1"}', values: 1x39 stale _x2 1x76}
      - {series: 'repld_primary{cluster="a",node="n2"}', values: 0x119}
      - {series: 'repld_primary{cluster="a",node="w"}', values: 0x119}
      - {series: 'repld_quorum{cluster="a",node="n2"}', values: 1x119}
      - {series: 'repld_voters{cluster="a",node="n2"}', values: 3x119}
      - {series: 'repld_voters_reached{cluster="a",node="n2"}', values: 3x39 2x2 3x76}
      - {series: 'repld_member_reachable{cluster="a",node="n2",member="n1"}', values: 1x39 0x2 1x76}
      - {series: 'repld_member_reachable{cluster="a",node="n2",member="n2"}', values: 1x119}
      - {series: 'repld_member_streaming{cluster="a",node="n2",member="n1"}', values: 0x119}
      - {series: 'repld_member_streaming{cluster="a",node="n2",member="n2"}', values: 1x119}
      - {series: 'repld_guard_up{cluster="a",node="n1"}', values: 1x39 stale _x2 0x1 1x74}
      - {series: 'repld_waiting_commits{cluster="a",node="n1"}', values: 2x39 stale _x2 2x76}
      - {series: 'repld_wal_received_bytes{cluster="a",node="n2"}', values: 1000+1000x119}
      - {series: 'repld_wal_replayed_bytes{cluster="a",node="n2"}', values: 900+1000x119}
    promql_expr_test: *silent

  - name: no primary, and a host that is in no cluster yet
    interval: 15s
    input_series:
      - {series: 'repld_primary{cluster="silent",node="n1"}', values: 1x39 stale}
      - {series: 'repld_primary{cluster="silent",node="n2"}', values: 0x39 stale}
      - {series: 'repld_primary{cluster="down",node="n1"}', values: 1x39 0x130}
      - {series: 'repld_primary{cluster="down",node="n2"}', values: 0x170}
      - {series: 'repld_primary{cluster="b",node="n1"}', values: 1x170}
      - {series: 'repld_primary{cluster="b",node="n2"}', values: 0x170}
      - {series: 'repld_primary{node="new"}', values: 0x170}
    alert_rule_test:
      - {alertname: RepldNoPrimary, eval_time: 10m, exp_alerts: []}
      - alertname: RepldNoPrimary
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: down}
            exp_annotations:
              summary: "Cluster down has no writable primary, or Prometheus cannot reach it. Run \"replctl cluster explain\"."
              docs: docs/recover.md#no-primary
          - exp_labels: {severity: critical, cluster: silent}
            exp_annotations:
              summary: "Cluster silent has no writable primary, or Prometheus cannot reach it. Run \"replctl cluster explain\"."
              docs: docs/recover.md#no-primary

  - name: everything else is wrong in a, and nothing in b
    interval: 1m
    input_series:
      - {series: 'repld_primary{cluster="a",node="n1"}', values: 1x30}
      - {series: 'repld_primary{cluster="a",node="n2"}', values: 1x30}
      - {series: 'repld_failover_limit_seconds{cluster="a",node="n1"}', values: 300x30}
      - {series: 'repld_quorum{cluster="a",node="n1"}', values: 1x30}
      - {series: 'repld_voters{cluster="a",node="n1"}', values: 3x30}
      - {series: 'repld_voters_reached{cluster="a",node="n1"}', values: 2x30}
      - {series: 'repld_member_reachable{cluster="a",node="n1",member="n1"}', values: 1x30}
      - {series: 'repld_member_reachable{cluster="a",node="n1",member="n3"}', values: 0x30}
      # n3 is cut off and hears of itself alone.
      - {series: 'repld_quorum{cluster="a",node="n3"}', values: 0x30}
      - {series: 'repld_member_reachable{cluster="a",node="n3",member="n1"}', values: 0x30}
      - {series: 'repld_member_reachable{cluster="a",node="n3",member="n3"}', values: 1x30}
      - {series: 'repld_member_streaming{cluster="a",node="n1",member="n1"}', values: 0x30}
      - {series: 'repld_member_streaming{cluster="a",node="n1",member="n2"}', values: 0x30}
      - {series: 'repld_candidate{cluster="a",node="n2",reason="not_streaming"}', values: 0x30}
      - {series: 'repld_guard_up{cluster="a",node="n1"}', values: 0x30}
      - {series: 'repld_waiting_commits{cluster="a",node="n1"}', values: 2x30}
      - {series: 'repld_replication_lag_bytes{cluster="a",node="n2"}', values: 33554432x30}
      - {series: 'repld_wal_received_bytes{cluster="a",node="n2"}', values: 2000+1000x30}
      - {series: 'repld_wal_replayed_bytes{cluster="a",node="n2"}', values: 1000x30}
      - {series: 'repld_primary{cluster="b",node="n1"}', values: 1x30}
      - {series: 'repld_failover_limit_seconds{cluster="b",node="n1"}', values: 0x30}
      - {series: 'repld_quorum{cluster="b",node="n1"}', values: 1x30}
      - {series: 'repld_voters{cluster="b",node="n1"}', values: 3x30}
      - {series: 'repld_voters_reached{cluster="b",node="n1"}', values: 3x30}
      - {series: 'repld_member_reachable{cluster="b",node="n1",member="n1"}', values: 1x30}
      - {series: 'repld_member_reachable{cluster="b",node="n1",member="n2"}', values: 1x30}
      - {series: 'repld_member_streaming{cluster="b",node="n1",member="n1"}', values: 0x30}
      - {series: 'repld_member_streaming{cluster="b",node="n1",member="n2"}', values: 1x30}
      - {series: 'repld_guard_up{cluster="b",node="n1"}', values: 1x30}
      - {series: 'repld_waiting_commits{cluster="b",node="n1"}', values: 2x30}
      - {series: 'repld_replication_lag_bytes{cluster="b",node="n2"}', values: 1000x30}
      # Nothing is written, and all is replayed.
      - {series: 'repld_wal_received_bytes{cluster="b",node="n2"}', values: 1000x30}
      - {series: 'repld_wal_replayed_bytes{cluster="b",node="n2"}', values: 1000x30}
      # A cluster of one node, as at the beginning of an installation.
      - {series: 'repld_voters{cluster="new",node="n1"}', values: 1x30}
      - {series: 'repld_voters_reached{cluster="new",node="n1"}', values: 1x30}
      - {series: 'repld_member_reachable{cluster="new",node="n1",member="n1"}', values: 1x30}
      - {series: 'repld_member_streaming{cluster="new",node="n1",member="n1"}', values: 0x30}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing",cluster!="a"}[30m])', eval_time: 30m, exp_samples: []}
    alert_rule_test:
      - alertname: RepldTwoPrimaries
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: a}
            exp_annotations:
              summary: "Cluster a: 2 nodes report that they are the writable primary."
              docs: docs/recover.md
      - alertname: RepldCommitsWait
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: a, node: n1}
            exp_annotations:
              summary: "Cluster a: commits on n1 are blocked because too few synchronous standbys are streaming."
              docs: docs/recover.md#commits-wait
      - alertname: RepldNoFailover
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, reason: failover_limit, cluster: a}
            exp_annotations:
              summary: "Cluster a: failover_limit is reached; automatic failover is disabled for 5m 0s. Find the cause, then run \"replctl cluster resume --acknowledge\"."
              docs: docs/recover.md#no-primary
          - exp_labels: {severity: warning, reason: standbys, cluster: a}
            exp_annotations:
              summary: "Cluster a: no standby is eligible for failover. n2: not_streaming."
              docs: docs/recover.md#a-node-does-not-come-back
          - exp_labels: {severity: warning, reason: voters, cluster: a}
            exp_annotations:
              summary: "Cluster a: only 2 voters are reachable. If the primary's host fails, there will be no majority for a failover."
              docs: docs/recover.md#the-majority-is-lost
      - alertname: RepldMemberAway
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, member: n3}
            exp_annotations:
              summary: "Cluster a: n3 is unreachable. Its host, its repld or the network is down."
              docs: docs/recover.md#a-node-does-not-come-back
      - alertname: RepldGuardDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, node: n1}
            exp_annotations:
              summary: "Cluster a: n1 has no guard. Its PostgreSQL will not be fenced if repld hangs."
              docs: docs/recover.md
      - alertname: RepldStandbyLags
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, node: n2}
            exp_annotations:
              summary: "Cluster a: n2 is 32MiB behind the primary."
              docs: docs/monitoring.md#watch-a-cluster
      - alertname: RepldReplayStandsStill
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, node: n2}
            exp_annotations:
              summary: "Cluster a: n2 receives WAL but does not replay it. Check for a query that blocks replay."
              docs: docs/nodes.md#delay-pause-or-cascade-a-standby

  - name: a standby whose replay waits as configured
    interval: 1m
    input_series:
      - {series: 'repld_replay_held{cluster="a",node="n2"}', values: 1x40}
      - {series: 'repld_replication_lag_bytes{cluster="a",node="n2"}', values: 2000000000x40}
      - {series: 'repld_wal_received_bytes{cluster="a",node="n2"}', values: 2000000100x40}
      - {series: 'repld_wal_replayed_bytes{cluster="a",node="n2"}', values: 100x40}
      - {series: 'repld_slot_kept_bytes{cluster="a",node="n1",slot="repld_2"}', values: 2000000000x40}
    alert_rule_test:
      - {alertname: RepldStandbyLags, eval_time: 30m}
      - {alertname: RepldReplayStandsStill, eval_time: 30m}
      - {alertname: RepldSlotGrows, eval_time: 30m}

  - name: a pause that was forgotten in a, and one of three hours in b
    interval: 1m
    input_series:
      - {series: 'repld_paused{cluster="a",node="n1"}', values: 1x250}
      - {series: 'repld_paused{cluster="b",node="n1"}', values: 1x180 0x70}
    alert_rule_test:
      - alertname: RepldNoFailover
        eval_time: 245m
        exp_alerts:
          - exp_labels: {severity: warning, reason: paused, cluster: a}
            exp_annotations:
              summary: "Cluster a has been paused for hours; automatic failover is disabled. Run \"replctl cluster resume\"."
              docs: docs/maintenance.md#pause-for-maintenance

  - name: everything that keeps WAL, commits and data is wrong in a, and nothing in b
    interval: 1m
    input_series:
      - {series: 'repld_archive_waiting_files{cluster="a",node="n1"}', values: 17x30}
      - {series: 'repld_archive_failing{cluster="a",node="n1"}', values: 0x30}
      # Little is written: a few files, and the archive refuses them.
      - {series: 'repld_archive_waiting_files{cluster="a",node="n2"}', values: 2x30}
      - {series: 'repld_archive_failing{cluster="a",node="n2"}', values: 1x30}
      - {series: 'repld_slot_lost{cluster="a",node="n1",slot="mine"}', values: 1x30}
      - {series: 'repld_slot_ready{cluster="a",node="n1",slot="mine",standby="n2"}', values: 0x30}
      - {series: 'repld_slot_ready{cluster="a",node="n1",slot="cdc",standby="n2"}', values: 0x30}
      - {series: 'repld_slot_ready{cluster="a",node="n1",slot="cdc",standby="n3"}', values: 1x30}
      - {series: 'repld_slot_kept_bytes{cluster="a",node="n1",slot="repld_3"}', values: 2147483648x30}
      - {series: 'repld_slot_kept_bytes{cluster="a",node="n1",slot="repld_rewind"}', values: 2147483648x30}
      - {series: 'repld_synchronous_wanted{cluster="a",node="n1"}', values: 2x30}
      - {series: 'repld_synchronous_required{cluster="a",node="n1"}', values: 2x30}
      - {series: 'repld_synchronous_standbys{cluster="a",node="n1"}', values: 1x30}
      - {series: 'repld_waiting_commits{cluster="a",node="n1"}', values: 2x30}
      - {series: 'repld_member_streaming{cluster="a",node="n1",member="n2"}', values: 1x30}
      - {series: 'repld_member_lost_bytes{cluster="a",node="n1",member="n3"}', values: 1048576x30}
      - {series: 'repld_lost_transactions{cluster="a",node="n1",member="n2"}', values: 3x70 stale}
      - {series: 'repld_replay_paused{cluster="a",node="n2"}', values: 1x30}
      - {series: 'repld_wal_received_bytes{cluster="a",node="n2"}', values: 2000+1000x30}
      - {series: 'repld_wal_replayed_bytes{cluster="a",node="n2"}', values: 1000x30}
      - {series: 'repld_troubles{cluster="a",node="n1"}', values: 1x30}
      - {series: 'repld_candidate{cluster="a",node="n2",reason="lag"}', values: 0x30}
      - {series: 'repld_archive_waiting_files{cluster="b",node="n1"}', values: 16x30}
      - {series: 'repld_archive_failing{cluster="b",node="n1"}', values: 0x30}
      - {series: 'repld_slot_lost{cluster="b",node="n1",slot="mine"}', values: 0x30}
      - {series: 'repld_slot_kept_bytes{cluster="b",node="n1",slot="mine"}', values: 16777216x30}
      - {series: 'repld_synchronous_wanted{cluster="b",node="n1"}', values: 1x30}
      - {series: 'repld_synchronous_required{cluster="b",node="n1"}', values: 1x30}
      - {series: 'repld_synchronous_standbys{cluster="b",node="n1"}', values: 2x30}
      - {series: 'repld_waiting_commits{cluster="b",node="n1"}', values: 2x30}
      - {series: 'repld_member_streaming{cluster="b",node="n1",member="n2"}', values: 1x30}
      # What every server writes by itself.
      - {series: 'repld_member_lost_bytes{cluster="b",node="n1",member="n3"}', values: 8192x30}
      - {series: 'repld_given_up_transactions{cluster="b",node="n2"}', values: 0x30}
      - {series: 'repld_given_up_timestamp_seconds{cluster="b",node="n2"}', values: 60x30}
      - {series: 'repld_replay_paused{cluster="b",node="n2"}', values: 0x30}
      - {series: 'repld_troubles{cluster="b",node="n1"}', values: 0x30}
      - {series: 'repld_candidate{cluster="b",node="n2",reason="priority"}', values: 0x30}
      - {series: 'repld_candidate{cluster="b",node="n3",reason=""}', values: 1x30}
      # A choice.
      - {series: 'repld_candidate{cluster="manual",node="n2",reason="manual"}', values: 0x30}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing",cluster!="a"}[30m])', eval_time: 30m, exp_samples: []}
      - {expr: 'count(ALERTS{alertname="RepldReplayStandsStill"})', eval_time: 30m, exp_samples: []}
    alert_rule_test:
      - alertname: RepldArchiveBacklog
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, node: n1}
            exp_annotations:
              summary: "Cluster a: WAL archiving on n1 is failing or falling behind. Check archive_command and the server log."
              docs: docs/backup.md
          - exp_labels: {severity: warning, cluster: a, node: n2}
            exp_annotations:
              summary: "Cluster a: WAL archiving on n2 is failing or falling behind. Check archive_command and the server log."
              docs: docs/backup.md
      - alertname: RepldSlotLost
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, node: n1, slot: mine}
            exp_annotations:
              summary: "Cluster a: replication slot mine on n1 has lost WAL that its consumer needs."
              docs: docs/logical-slots.md
      - alertname: RepldSlotNotReady
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, node: n1, slot: mine}
            exp_annotations:
              summary: "Cluster a: replication slot mine is not ready on any standby. Run replctl cluster slots."
              docs: docs/logical-slots.md
      - alertname: RepldSlotGrows
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, node: n1, slot: repld_3}
            exp_annotations:
              summary: "Cluster a: replication slot repld_3 retains 2GiB of WAL on n1. Its consumer is disconnected or slow."
              docs: docs/logical-slots.md
      - alertname: RepldFewSynchronous
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, node: n1}
            exp_annotations:
              summary: "Cluster a: fewer synchronous standbys are available (1) than the synchronous setting requires."
              docs: docs/recover.md#commits-wait
      - alertname: RepldCommitsWait
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: a, node: n1}
            exp_annotations:
              summary: "Cluster a: commits on n1 are blocked because too few synchronous standbys are streaming."
              docs: docs/recover.md#commits-wait
      - alertname: RepldDataLost
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: a, member: n3}
            exp_annotations:
              summary: "Cluster a failed over without 1MiB of WAL that only n3 has. Those transactions are lost, including acknowledged commits. Once it has rejoined, replctl cluster lost lists their rows."
              docs: docs/lost-rows.md#see-what-was-lost
          - exp_labels: {severity: warning, cluster: a, member: n2}
            exp_annotations:
              summary: "Cluster a has lost 3 transactions that n2 had. Run replctl cluster lost to list their rows, and then replctl cluster lost --acknowledge."
              docs: docs/lost-rows.md#see-what-was-lost
      - {alertname: RepldDataLost, eval_time: 80m, exp_alerts: []}
      - alertname: RepldReplayPaused
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, node: n2}
            exp_annotations:
              summary: "Cluster a: WAL replay on n2 is paused; reads are stale and WAL accumulates. Run \"replctl standby replay resume\" there."
              docs: docs/nodes.md#delay-pause-or-cascade-a-standby
      - alertname: RepldNeedsAPerson
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, node: n1}
            exp_annotations:
              summary: "Cluster a: repld on n1 has a problem that needs manual action. Run \"replctl cluster show\"."
              docs: docs/recover.md
      - alertname: RepldNoFailover
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, reason: standbys, cluster: a}
            exp_annotations:
              summary: "Cluster a: no standby is eligible for failover. n2: lag."
              docs: docs/recover.md#a-node-does-not-come-back

  - name: certificates in a that end in two weeks, in two days, and that have ended; all is well in b
    interval: 1m
    input_series:
      - {series: 'repld_certificate_end_timestamp_seconds{cluster="a",node="n1"}', values: 1210600x30}
      - {series: 'repld_certificate_renewal_timestamp_seconds{cluster="a",node="n1"}', values: 1000x30}
      - {series: 'repld_certificate_end_timestamp_seconds{cluster="a",node="n2"}', values: 174000x30}
      - {series: 'repld_certificate_renewal_timestamp_seconds{cluster="a",node="n2"}', values: -1035600x30}
      - {series: 'repld_certificate_end_timestamp_seconds{cluster="a",node="n3"}', values: 1200x30}
      - {series: 'repld_certificate_renewal_timestamp_seconds{cluster="a",node="n3"}', values: -1208400x30}
      # It lives for a day.
      - {series: 'repld_certificate_end_timestamp_seconds{cluster="b",node="n1"}', values: 86400x30}
      - {series: 'repld_certificate_renewal_timestamp_seconds{cluster="b",node="n1"}', values: 69120x30}
      # A host that is in no cluster yet.
      - {series: 'repld_certificate_end_timestamp_seconds{cluster="",node="new"}', values: 1200x30}
      - {series: 'repld_certificate_renewal_timestamp_seconds{cluster="",node="new"}', values: 0x30}
    alert_rule_test:
      - alertname: RepldCertificateEnds
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, node: n1}
            exp_annotations:
              summary: "Cluster a: the certificate of n1 or of its CA expires in 13d 23h 46m 40s."
              docs: docs/certificates.md#renew-a-certificate
          - exp_labels: {severity: warning, cluster: a, node: n2}
            exp_annotations: &two_days
              summary: "Cluster a: the certificate of n2 or of its CA expires in 1d 23h 50m 0s."
              docs: docs/certificates.md#renew-a-certificate
          - {exp_labels: {severity: critical, cluster: a, node: n2}, exp_annotations: *two_days}
          - exp_labels: {severity: warning, cluster: a, node: n3}
            exp_annotations: &ended
              summary: "Cluster a: the certificate of n3 or of its CA expires in 0s."
              docs: docs/certificates.md#renew-a-certificate
          - {exp_labels: {severity: critical, cluster: a, node: n3}, exp_annotations: *ended}

  - name: a has a full disk, in b repld cannot tell, in c there is no primary, and d is well
    interval: 1m
    input_series:
      - {series: 'repld_commits_possible{cluster="a",node="n1",reason="wal_stalled"}', values: 0x4 stale}
      - {series: 'repld_commits_possible{cluster="a",node="n1",reason="disk_full"}', values: _x5 0x5}
      - {series: 'repld_commits_possible{cluster="b",node="n1",reason="other"}', values: 0x10}
      - {series: 'repld_commits_possible{cluster="c",node="n1",reason="server_down"}', values: 0x10}
      - {series: 'repld_primary{cluster="c",node="n1"}', values: 0x10}
      - {series: 'repld_commits_possible{cluster="d",node="n1",reason=""}', values: 1x10}
    alert_rule_test:
      - eval_time: 5m15s
        alertname: RepldCannotCommit
        exp_alerts:
          - exp_labels: {cluster: a, node: n1, severity: critical}
            exp_annotations:
              summary: 'Cluster a: clients cannot commit on n1 (disk_full). Run "replctl cluster show".'
              docs: docs/recover.md

  - name: n1 of a discards unacknowledged transactions after 10 min, and others after 30 min; n1 of b is still away
    interval: 1m
    input_series:
      - {series: 'repld_given_up_transactions{cluster="a",node="n1"}', values: _x10 2x19 5x10}
      - {series: 'repld_given_up_timestamp_seconds{cluster="a",node="n1"}', values: _x10 600x19 1800x10}
      - {series: 'repld_given_up_unacknowledged_timestamp_seconds{cluster="a",node="n1"}', values: _x10 600x4 stale}
      - {series: 'repld_lost_transactions{cluster="a",node="n1",member="n1"}', values: _x30 5x10}
      - {series: 'repld_member_lost_bytes{cluster="a",node="n2",member="n1"}', values: 200x9 stale}
      - {series: 'repld_failover_timestamp_seconds{cluster="a",node="n2",failed="n1",loss="none"}', values: 0x40}
      - {series: 'repld_member_lost_bytes{cluster="b",node="n2",member="n1"}', values: 0x9 stale}
      - {series: 'repld_failover_timestamp_seconds{cluster="b",node="n2",failed="n1",loss="unknown"}', values: 0x40}
    promql_expr_test:
      - {expr: 'count by (cluster) (ALERTS{alertname="RepldDataLost"})', eval_time: 5m, exp_samples: [{labels: '{cluster="b"}', value: 1}]}
      - {expr: 'count by (cluster) (ALERTS{alertname="RepldDataLost"})', eval_time: 25m, exp_samples: []}
      - {expr: 'count by (cluster) (ALERTS{alertname="RepldDataLost"})', eval_time: 35m, exp_samples: [{labels: '{cluster="a"}', value: 1}]}
    alert_rule_test:
      - eval_time: 25m
        alertname: RepldTailDiscarded
        exp_alerts:
          - exp_labels: {cluster: a, node: n1, severity: info}
            exp_annotations:
              summary: "Cluster a: n1 discarded 2 transactions when it rejoined. No client had been told that they had committed."
              docs: docs/lost-rows.md#see-what-was-lost
      - {eval_time: 35m, alertname: RepldTailDiscarded, exp_alerts: []}

  - name: failovers after 10 min are reported for an hour, although every daemon forgets them 5 min later
    interval: 1m
    input_series:
      - {series: 'repld_failover_timestamp_seconds{cluster="a",node="n2",failed="n1",promoted="n2",timeline="2",loss="none"}', values: _x10 600x4 stale}
      - {series: 'repld_failover_timestamp_seconds{cluster="b",node="n2",failed="n1",promoted="n2",timeline="2",loss="known"}', values: _x10 600x4 stale}
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 71m, exp_samples: []}
    alert_rule_test:
      - eval_time: 69m
        alertname: RepldFailover
        exp_alerts:
          - exp_labels: {cluster: a, failed: n1, promoted: n2, timeline: "2", severity: info}
            exp_annotations:
              summary: Cluster a failed over from n1 to n2 with no known loss. Run "replctl cluster explain".
              docs: docs/recover.md
          - exp_labels: {cluster: b, failed: n1, promoted: n2, timeline: "2", severity: warning}
            exp_annotations:
              summary: Cluster b failed over from n1 to n2, and may have lost commits. Run "replctl cluster explain".
              docs: docs/recover.md

  - name: no warning for an unknown loss in synchronous mode, or once there is proof of none
    interval: 1m
    input_series:
      - {series: 'repld_failover_timestamp_seconds{cluster="a",failed="n1",promoted="n2",timeline="2",loss="unknown",synchronous="true"}', values: 0x20}
      - {series: 'repld_failover_timestamp_seconds{cluster="b",failed="n1",promoted="n2",timeline="2",loss="unknown"}', values: 0x5 stale}
      - {series: 'repld_failover_timestamp_seconds{cluster="b",failed="n1",promoted="n2",timeline="2",loss="none"}', values: _x6 0x14}
    alert_rule_test:
      - eval_time: 10m
        alertname: RepldFailover
        exp_alerts:
          - exp_labels: {cluster: a, failed: n1, promoted: n2, timeline: "2", severity: info}
            exp_annotations:
              summary: Cluster a failed over from n1 to n2 with no known loss. Run "replctl cluster explain".
              docs: docs/recover.md
          - exp_labels: {cluster: b, failed: n1, promoted: n2, timeline: "2", severity: info}
            exp_annotations:
              summary: Cluster b failed over from n1 to n2 with no known loss. Run "replctl cluster explain".
              docs: docs/recover.md

  - name: a degraded pair fires, and a single node does not
    interval: 1m
    input_series:
      - {series: 'repld_synchronous_wanted{cluster="a",node="n1"}', values: 1x20}
      - {series: 'repld_synchronous_standbys{cluster="a",node="n1"}', values: 0x20}
      - {series: 'repld_synchronous_degraded{cluster="a",node="n1"}', values: 1x20}
      - {series: 'repld_synchronous_wanted{cluster="b",node="n1"}', values: 1x20}
      - {series: 'repld_synchronous_standbys{cluster="b",node="n1"}', values: 0x20}
      - {series: 'repld_synchronous_degraded{cluster="b",node="n1"}', values: 0x20}
    alert_rule_test:
      - eval_time: 10m
        alertname: RepldFewSynchronous
        exp_alerts:
          - exp_labels: {severity: warning, cluster: a, node: n1}
            exp_annotations:
              summary: "Cluster a: fewer synchronous standbys are available (0) than the synchronous setting requires."
              docs: docs/recover.md#commits-wait
