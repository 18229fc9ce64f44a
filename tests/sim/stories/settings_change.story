# A longer lease is agreed on by n1 and n2 while n3 hears nothing. Until n3 has it, the leader
# counts only what n3 granted (R8); when n1 is lost, nobody leads before the longest grant is over.
topology 3 data
set lease_duration 1s
set heartbeat_interval 250ms
at 2s cut_link n1 n3 for 3s
at 2100ms cut_link n2 n3 for 2900ms
at 2500ms set_lease 3s
at 5200ms cut_node n1 for 6s
calm at 11s
expect elections 1..2
----
   0.000s  world the schedule begins; n1 leads
   2.000s  world the link between n1 and n3 is cut
   2.100s  world the link between n2 and n3 is cut
   2.500s  world a person sets lease_duration to 3s
   2.500s  n1    changing cluster settings: lease_duration = 3s, heartbeat_interval = 600ms
   2.502s  world done: a person sets lease_duration to 3s
   3.125s  n3    not promoting this node yet: no majority (1 of 3 voters agree)
   5.200s  world n1 is cut off from everybody
   6.139s  n1    blocking commits because two consecutive heartbeats did not reach a majority
   7.243s  n1    fencing the primary: the lease could not be renewed; no response from "n2", "n3"
   7.294s  n1    released the lease of term 1: the lease could not be renewed; no response from "n2", "n3"
   7.294s  n1    PostgreSQL is not running; starting it as a standby
   7.929s  n2    requesting votes for term 2 with WAL up to 0/30944B0 on timeline 1
   7.957s  n2    "n2" was elected primary for term 2 because the lease of "n1" ran out after it had been unreachable for 3.1 s
   7.962s  n2    promoting PostgreSQL to timeline 2
   7.972s  n1    not promoting this node yet: no majority (1 of 3 voters agree)
   8.018s  n2    PostgreSQL accepts writes on 0/3094500 on timeline 2
   8.020s  n2    this node is now the primary on timeline 2, which begins at 0/30944B0
   8.028s  n2    archives 00000002.history
   8.056s  n3    now following "n2"
  11.000s  world all faults end
  11.023s  n1    rejoining this node: its WAL (0/30B3F34 on timeline 1) has diverged from the cluster at 0/30944B0 on timeline 1
  11.560s  n1    throws away its WAL from 0/30B3F34 on timeline 1, is now at 0/30EFEFC on timeline 2
  11.603s  n1    was rewound
  13.300s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 83
