# The daemon of the primary hangs. Nobody renews the lease, and at its end the guard kills
# PostgreSQL, so that n2 can be elected without two primaries (R30).
topology 2 data 1 witness
set lease_duration 1s
set heartbeat_interval 250ms
at 2s pause_daemon n1 for 4s
calm at 7s
expect elections 1..2
----
   0.000s  world the schedule begins; n1 leads
   2.000s  world the daemon of n1 hangs
   2.703s  n1    its guard fires: the deadline has passed
   2.853s  n2    requesting votes for term 2 with WAL up to 0/305248F on timeline 1
   2.857s  n2    "n2" was elected primary for term 2 because the lease of "n1" ran out after it had been unreachable for 1.0 s
   2.860s  n2    promoting PostgreSQL to timeline 2
   2.961s  n2    PostgreSQL accepts writes on 0/30524DF on timeline 2
   2.962s  n2    this node is now the primary on timeline 2, which begins at 0/305248F
   2.971s  n2    archives 00000002.history
   6.000s  n1    fencing the primary: the lease could not be renewed; no response from "n1", "n2", "n3"
   6.001s  n1    released the lease of term 1: the lease could not be renewed; no response from "n1", "n2", "n3"
   6.001s  n1    PostgreSQL is not running; starting it as a standby
   6.249s  n1    now following "n2"
   7.000s  world all faults end
   8.600s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 0
