# Everything loses power, the primary's host last to come back. Every server boots as a standby and
# waits for the register; the one with the newest WAL becomes the primary (R32).
topology 3 data
set lease_duration 1s
set heartbeat_interval 250ms
at 2s power_cut_all 2s
calm at 6s
expect leader nobody at 4s
expect leader n1 at 5500ms
----
   0.000s  world the schedule begins; n1 leads
   2.000s  world a power cut of all hosts; they come back within 2s
   2.199s  n1    the machine is up again
   2.529s  n1    PostgreSQL is not running; starting it as a standby
   2.888s  n3    the machine is up again
   3.013s  n2    the machine is up again
   3.058s  n2    PostgreSQL is not running; starting it as a standby
   3.196s  n3    PostgreSQL is not running; starting it as a standby
   3.530s  n1    not promoting this node yet: no majority (1 of 3 voters agree): "n2": it was restarted and will not vote for another 528 ms; "n3": it was restarted and will not vote for another 664 ms
   4.060s  n2    not promoting this node yet: no majority (1 of 3 voters agree): "n1": it has more WAL (0/3040E56 on timeline 1) than the candidate (0/3040CF2 on timeline 1); "n3": it was restarted and will not vote for another 135 ms
   4.200s  n3    not promoting this node yet: waiting for a better candidate: "n1" is preferred
   4.733s  n1    requesting votes for term 2 with WAL up to 0/3040E56 on timeline 1
   4.758s  n1    "n1" was elected primary for term 2 because the cluster had no primary
   4.761s  n2    not promoting this node yet: no majority (1 of 3 voters agree): "n1": the lease of "n1" is valid for another 998 ms; "n3": it has more WAL (0/3040E56 on timeline 1) than the candidate (0/3040CF2 on timeline 1)
   4.762s  n1    promoting PostgreSQL to timeline 2
   4.797s  n1    PostgreSQL accepts writes on 0/3040EA6 on timeline 2
   4.798s  n1    this node is now the primary on timeline 2, which begins at 0/3040E56
   4.807s  n1    archives 00000002.history
   4.824s  n2    now following "n1"
   4.824s  n3    now following "n1"
   6.000s  world all faults end
   7.600s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 0
