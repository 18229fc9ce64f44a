# Two data nodes and no witness: the second does not vote, so the death of the first needs a person
# or its return. Then a witness is added, all three vote, and the next death is a failover (R23).
topology 2 data 1 witness
host n3 spare
set lease_duration 1s
set heartbeat_interval 250ms
at 2s cut_node n1 for 2s
at 6s add_node n3
at 9s cut_node n1 for 4s
calm at 13s
----
   0.000s  world the schedule begins; n1 leads
   2.000s  world n1 is cut off from everybody
   3.073s  n2    is no leader yet: no majority would promise (0 of 1 voters)
   6.000s  world a person adds n3
   6.350s  n1    adds node "n3" to the cluster
   6.351s  world done: a person adds n3
   6.356s  n1    changes the voters to "n1", "n2", "n3"
   6.360s  n1    completes the change of voters
   9.000s  world n1 is cut off from everybody
   9.398s  n1    two heartbeat rounds found no majority: commits wait instead of being acknowledged
   9.642s  n1    stops accepting writes: the lease could not be renewed; no answer from "n2", "n3"
   9.742s  n1    its guard fires: the deadline has passed
   9.748s  n1    released ballot 1.1: the lease could not be renewed; no answer from "n2", "n3"
   9.748s  n1    its PostgreSQL does not run; starts it as a standby
   9.889s  n2    asks for the lead with ballot 2.2, WAL 0/30F235F on timeline 1
   9.892s  n2    was promised ballot 2.2 by a majority, after the lease of "n1" ran out
   9.895s  n2    promotes its PostgreSQL to timeline 3 under ballot 2.2
   9.981s  n2    PostgreSQL accepts writes on 0/30F23AF on timeline 3
   9.982s  n2    is the primary on timeline 3, which begins at 0/30F235F
   9.991s  n2    archives 00000003.history
  10.091s  n2    archives 00000002.history
  10.428s  n1    is no leader yet: no majority would promise (1 of 3 voters)
  13.000s  world all faults end
  13.235s  n1    its WAL (0/3102803 on timeline 1) left the cluster's history at 0/30F235F on timeline 1; rejoins
  13.924s  n1    throws away its WAL from 0/3102803 on timeline 1, is now at 0/3157939 on timeline 3
  13.997s  n1    was rewound
  15.600s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 36
