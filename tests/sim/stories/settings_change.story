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
   2.500s  n1    changes settings: lease_duration = 3s, heartbeat_interval = 600ms
   2.502s  world done: a person sets lease_duration to 3s
   3.125s  n3    is no leader yet: no majority would promise (1 of 3 voters)
   5.200s  world n1 is cut off from everybody
   6.139s  n1    two heartbeat rounds found no majority: commits wait instead of being acknowledged
   7.243s  n1    stops accepting writes: the lease could not be renewed; no answer from "n2", "n3"
   7.294s  n1    released ballot 1.1: the lease could not be renewed; no answer from "n2", "n3"
   7.294s  n1    its PostgreSQL does not run; starts it as a standby
   7.928s  n2    asks for the lead with ballot 2.2, WAL 0/30944B0 on timeline 1
   7.957s  n2    was promised ballot 2.2 by a majority, after the lease of "n1" ran out
   7.962s  n2    promotes its PostgreSQL to timeline 3 under ballot 2.2
   7.972s  n1    is no leader yet: no majority would promise (1 of 3 voters)
   8.056s  n2    PostgreSQL accepts writes on 0/3094500 on timeline 3
   8.058s  n2    is the primary on timeline 3, which begins at 0/30944B0
   8.066s  n2    archives 00000003.history
   8.166s  n2    archives 00000002.history
   8.205s  n3    follows "n2"
  11.000s  world all faults end
  11.061s  n1    its WAL (0/30B3F34 on timeline 1) left the cluster's history at 0/30944B0 on timeline 1; rejoins
  11.599s  n1    throws away its WAL from 0/30B3F34 on timeline 1, is now at 0/30EFEFC on timeline 3
  11.642s  n1    was rewound
  13.300s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 83
