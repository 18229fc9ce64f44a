# n3 leaves and n2, the spare of an even number, votes in its place. While both sets of voters count
# n2 and n4 are cut off from n1 and n3: on one side is a majority of the new voters, on the other
# one of the old, and neither side may lead. Whoever leads next completes the change (R22).
topology 4 data
set lease_duration 1s
set heartbeat_interval 250ms
delay 20ms 40ms
at 2s remove_node n3
at 2100ms partition n2,n4 for 3s
calm at 6s
----
   0.000s  world the schedule begins; n1 leads
   2.000s  world a person removes n3
   2.000s  n1    removes "n3" from the cluster
   2.051s  world done: a person removes n3
   2.051s  n1    changes the voters to "n1", "n2", "n4"
   2.100s  world a partition separates n2, n4 from the others
   2.536s  n1    two heartbeat rounds found no majority: commits wait instead of being acknowledged
   2.780s  n1    stops accepting writes: the lease could not be renewed; no answer from "n4"
   2.880s  n1    its guard fires: the deadline has passed
   2.887s  n1    released ballot 1.1: the lease could not be renewed; no answer from "n4"
   2.887s  n1    its PostgreSQL does not run; starts it as a standby
   2.915s  n3    "n1" released its lease under ballot 1.1: the lease could not be renewed; no answer from "n4"
   3.381s  n2    is no leader yet: no majority would promise (1 of 3 voters)
   3.386s  n4    is no leader yet: no majority would promise (1 of 3 voters): "n2": the candidate stands at 0/3042101 on timeline 1, behind its own 0/30424D4 on timeline 1
   3.566s  n1    is no leader yet: no majority would promise (2 of 3 voters)
   5.572s  n2    is no leader yet: waits: "n1" is preferred
   5.944s  n4    is no leader yet: waits: "n1" is preferred
   5.968s  n1    asks for the lead with ballot 2.1, WAL 0/3053CE1 on timeline 1
   6.000s  world all faults end
   6.055s  n1    was promised ballot 2.1 by a majority, after this node gave up its own lease: the lease could not be renewed; no answer from "n4"
   6.117s  n1    promotes its PostgreSQL to timeline 3 under ballot 2.1
   6.233s  n1    PostgreSQL accepts writes on 0/3053D31 on timeline 3
   6.234s  n1    is the primary on timeline 3, which begins at 0/3053CE1
   6.234s  n1    completes the change of voters
   6.243s  n1    archives 00000003.history
   6.289s  n1    "n3" is not a member any more
   6.339s  n2    follows "n1"
   6.343s  n1    archives 00000002.history
   6.353s  n4    follows "n1"
   7.900s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 0
