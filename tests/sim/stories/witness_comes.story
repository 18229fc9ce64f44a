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
   3.073s  n2    not promoting this node yet: no majority (0 of 1 voters agree)
   6.000s  world a person adds n3
   6.350s  n1    adding node "n3" to the cluster
   6.351s  world done: a person adds n3
   6.356s  n1    changing the voters to "n1", "n2", "n3"
   6.360s  n1    the voters are now "n1", "n2", "n3"
   9.000s  world n1 is cut off from everybody
   9.398s  n1    blocking commits because two consecutive heartbeats did not reach a majority
   9.642s  n1    fencing the primary: the lease could not be renewed; no response from "n2", "n3"
   9.742s  n1    its guard fires: the deadline has passed
   9.748s  n1    released the lease of term 1: the lease could not be renewed; no response from "n2", "n3"
   9.748s  n1    PostgreSQL is not running; starting it as a standby
   9.889s  n2    requesting votes for term 2 with WAL up to 0/30F235F on timeline 1
   9.892s  n2    "n2" was elected primary for term 2 because the lease of "n1" ran out after it had been unreachable for 1.0 s
   9.895s  n2    promoting PostgreSQL to timeline 2
   9.989s  n2    PostgreSQL accepts writes on 0/30F23AF on timeline 2
   9.992s  n2    this node is now the primary on timeline 2, which begins at 0/30F235F
   9.999s  n2    archives 00000002.history
  10.427s  n1    not promoting this node yet: no majority (1 of 3 voters agree)
  13.000s  world all faults end
  13.244s  n1    rejoining this node: its WAL (0/3102803 on timeline 1) has diverged from the cluster at 0/30F235F on timeline 1
  13.933s  n1    throws away its WAL from 0/3102803 on timeline 1, is now at 0/3157939 on timeline 2
  14.006s  n1    was rewound
  15.600s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 36
