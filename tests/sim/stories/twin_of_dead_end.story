# A standby is promoted by hand to the number of a promotion that then fails. The cluster continues
# without that timeline, so a rewind is enough (R26).
seed 160842407919004
topology 4 data
set lease_duration 1s
set heartbeat_interval 250ms
set failover_limit off
set primary_wait 3600ms
set degrade_delay 500ms
writes every 50ms
at 1s slow_promotion n1 1800ms for 5s
at 1s hang_postgres n1 for 4s
at 2s cut_node n2 for 2s
at 2500ms failing_promotion n1 for 200ms
at 4s promote_by_hand n4
calm at 5s
----
   0.000s  world the schedule begins; n1 leads
   1.000s  world a promotion of n1 would take 1800ms
   1.000s  world PostgreSQL of n1 hangs
   2.000s  world n2 is cut off from everybody
   2.452s  n1    fencing the primary: PostgreSQL is not responding: it does not answer
   2.459s  n1    released the lease of term 1: PostgreSQL is not responding: it does not answer
   2.459s  n1    PostgreSQL is not running; starting it as a standby
   2.462s  n3    "n1" released its lease: PostgreSQL is not responding: it does not answer
   2.462s  n4    "n1" released its lease: PostgreSQL is not responding: it does not answer
   2.500s  world a promotion of n1 would fail
   2.763s  n3    not promoting this node yet: no majority (1 of 3 voters agree): "n1": its WAL position is unknown
   2.764s  n4    not promoting this node yet: no majority (1 of 3 voters agree): "n1": its WAL position is unknown
   2.843s  n3    not promoting this node yet: waiting for a better candidate: "n1" is preferred
   2.863s  n1    requesting votes for term 2 with WAL up to 0/300961C on timeline 1
   2.889s  n1    "n1" was elected primary for term 2 because this node released its lease: PostgreSQL is not responding: it does not answer
   2.893s  n1    promoting PostgreSQL to timeline 2
   3.181s  n2    not promoting this node yet: no majority (1 of 3 voters agree)
   4.000s  world a person promotes n4 by hand
   4.031s  n4    PostgreSQL accepts writes on 0/300966C on timeline 2
   4.033s  n4    this node must be re-cloned: its WAL on timeline 2 was not written by the node that the cluster promoted to that timeline
   4.033s  n4    fencing PostgreSQL because it is writable without a lease
   4.069s  n4    PostgreSQL is not running; starting it as a standby
   4.729s  n1    fencing the primary: the promotion failed: the server did not become writable
   4.738s  n1    released the lease of term 2: the promotion failed: the server did not become writable
   4.738s  n1    PostgreSQL is not running; starting it as a standby
   4.739s  n2    "n1" released its lease: the promotion failed: the server did not become writable
   4.740s  n4    "n1" released its lease: the promotion failed: the server did not become writable
   4.741s  n3    "n1" released its lease: the promotion failed: the server did not become writable
   4.745s  n3    not promoting this node yet: waiting for a better candidate: "n2" is preferred
   4.772s  n2    requesting votes for term 3 with WAL up to 0/300961C on timeline 1
   4.798s  n2    "n2" was elected primary for term 3 because "n1" released its lease: the promotion failed: the server did not become writable; "n1": an operation on its PostgreSQL server is in progress
   4.802s  n2    promoting PostgreSQL to timeline 3
   4.919s  n2    PostgreSQL accepts writes on 0/300966C on timeline 3
   4.919s  n2    this node is now the primary on timeline 3, which begins at 0/300961C
   4.922s  n4    rejoining this node: its WAL (0/30096E4 on timeline 2) has diverged from the cluster at 0/300961C on timeline 1
   4.929s  n2    archives 00000003.history
   4.949s  n3    now following "n2"
   5.000s  world all faults end
   5.029s  n2    archives 00000002.history
   5.154s  n1    now following "n2"
   5.391s  n4    throws away its WAL from 0/30096E4 on timeline 2, is now at 0/300BB66 on timeline 3
   5.514s  n4    was rewound
   7.200s  world healed
healed; elections 2, promotions 2, acknowledged writes lost 0
