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
   2.000s  n1    removing "n3" from the cluster
   2.051s  world done: a person removes n3
   2.051s  n1    changing the voters to "n1", "n2", "n4"
   2.100s  world a partition separates n2, n4 from the others
   2.536s  n1    blocking commits because two consecutive heartbeats did not reach a majority
   2.780s  n1    fencing the primary: the lease could not be renewed; no response from "n4"
   2.880s  n1    its guard fires: the deadline has passed
   2.887s  n1    released the lease of term 1: the lease could not be renewed; no response from "n4"
   2.887s  n1    PostgreSQL is not running; starting it as a standby
   2.915s  n3    "n1" released its lease: the lease could not be renewed; no response from "n4"
   3.381s  n2    not promoting this node yet: no majority (1 of 3 voters agree)
   3.386s  n4    not promoting this node yet: no majority (1 of 3 voters agree): "n2": it has more WAL (0/30424D4 on timeline 1) than the candidate (0/3042101 on timeline 1)
   3.566s  n1    not promoting this node yet: no majority (2 of 3 voters agree)
   5.572s  n2    not promoting this node yet: waiting for a better candidate: "n1" is preferred
   5.944s  n4    not promoting this node yet: waiting for a better candidate: "n1" is preferred
   5.968s  n1    requesting votes for term 2 with WAL up to 0/3053CE1 on timeline 1
   6.000s  world all faults end
   6.055s  n1    "n1" was elected primary for term 2 because this node released its lease: the lease could not be renewed; no response from "n4"
   6.112s  n1    promoting PostgreSQL to timeline 2
   6.196s  n1    PostgreSQL accepts writes on 0/3053D31 on timeline 2
   6.196s  n1    this node is now the primary on timeline 2, which begins at 0/3053CE1
   6.196s  n1    the voters are now "n1", "n2", "n4"
   6.206s  n1    archives 00000002.history
   6.252s  n1    "n3" is no longer a member
   6.294s  n2    now following "n1"
   6.316s  n4    now following "n1"
   7.900s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 0
