# The primary is cut off, and the witness restarts at that moment: it remembers no lease, so it
# promises nothing until the longest one it may have granted is over (R9).
topology 2 data 1 witness
set lease_duration 2s
set heartbeat_interval 500ms
at 2s cut_node n1 for 6s
at 2100ms kill_daemon n3 50ms
calm at 8s
expect elections 1..2
----
   0.000s  world the schedule begins; n1 leads
   2.000s  world n1 is cut off from everybody
   2.100s  world the daemon of n3 is killed; a new one starts after 50ms
   2.609s  n1    blocking commits because two consecutive heartbeats did not reach a majority
   3.133s  n1    fencing the primary: the lease could not be renewed; no response from "n2", "n3"
   3.333s  n1    its guard fires: the deadline has passed
   3.339s  n1    released the lease of term 1: the lease could not be renewed; no response from "n2", "n3"
   3.339s  n1    PostgreSQL is not running; starting it as a standby
   3.874s  n2    not promoting this node yet: no majority (1 of 3 voters agree): "n3": it was restarted and will not vote for another 574 ms
   4.018s  n1    not promoting this node yet: no majority (1 of 3 voters agree)
   4.513s  n2    requesting votes for term 2 with WAL up to 0/3040CF2 on timeline 1
   4.518s  n2    "n2" was elected primary for term 2 because the lease of "n1" ran out after it had been unreachable for 2.9 s
   4.521s  n2    promoting PostgreSQL to timeline 2
   4.613s  n2    PostgreSQL accepts writes on 0/3040D42 on timeline 2
   4.615s  n2    this node is now the primary on timeline 2, which begins at 0/3040CF2
   4.623s  n2    archives 00000002.history
   8.000s  world all faults end
   8.115s  n1    rejoining this node: its WAL (0/305981C on timeline 1) has diverged from the cluster at 0/3040CF2 on timeline 1
   8.507s  n1    throws away its WAL from 0/305981C on timeline 1, is now at 0/30A500D on timeline 2
   8.590s  n1    was rewound
  10.300s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 58
