# The primary's host is cut off. It stops its own PostgreSQL before its lease ends, the others wait
# until that lease is over for certain, and when the link is back it follows the new primary.
topology 3 data
set lease_duration 1s
set heartbeat_interval 250ms
at 2s cut_node n1 for 4s
calm at 7s
expect elections 1..2
----
   0.000s  world the schedule begins; n1 leads
   2.000s  world n1 is cut off from everybody
   2.359s  n1    blocking commits because two consecutive heartbeats did not reach a majority
   2.603s  n1    fencing the primary: the lease could not be renewed; no response from "n2", "n3"
   2.703s  n1    its guard fires: the deadline has passed
   2.709s  n1    released the lease of term 1: the lease could not be renewed; no response from "n2", "n3"
   2.709s  n1    PostgreSQL is not running; starting it as a standby
   2.847s  n3    requesting votes for term 2 with WAL up to 0/3040E56 on timeline 1
   2.873s  n3    "n3" was elected primary for term 2 because the lease of "n1" ran out after it had been unreachable for 1.0 s
   2.876s  n3    promoting PostgreSQL to timeline 2
   2.997s  n3    PostgreSQL accepts writes on 0/3040EA6 on timeline 2
   2.999s  n3    this node is now the primary on timeline 2, which begins at 0/3040E56
   3.007s  n3    archives 00000002.history
   3.029s  n2    now following "n3"
   3.388s  n1    not promoting this node yet: no majority (1 of 3 voters agree)
   6.250s  n1    rejoining this node: its WAL (0/304F90B on timeline 1) has diverged from the cluster at 0/3040E56 on timeline 1
   6.642s  n1    throws away its WAL from 0/304F90B on timeline 1, is now at 0/30A0AD4 on timeline 2
   6.725s  n1    was rewound
   7.000s  world all faults end
   8.600s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 35
