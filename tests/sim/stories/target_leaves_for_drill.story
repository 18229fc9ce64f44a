# The target of a switchover is removed and promoted. Its own writes do not prolong the wait.
seed 256348030255424
topology 3 data 1 witness
set lease_duration 1s
set heartbeat_interval 250ms
writes every 50ms
at 1s cut_stream n3 n1 for 1738ms
at 1104ms switchover n3
at 1479ms drill n3 1 for 2940ms
calm at 1481ms
----
   0.000s  world the schedule begins; n1 leads
   1.000s  world WAL does not flow between n3 and n1; the daemons hear each other
   1.104s  world a person asks for a switchover to n3
   1.104s  n1    starting a switchover to "n3"
   1.107s  world done: a person asks for a switchover to n3
   1.479s  world n3 leaves for a drill
   1.479s  n1    removing "n3" from the cluster
   1.481s  world done: a person removes n3
   1.481s  n1    "n3" is no longer a member
   1.481s  world all faults end
   1.563s  n3    PostgreSQL accepts writes on 0/300AED4 on timeline 2
   2.299s  n1    restarting the old primary: node 3 did not receive all WAL in time: PostgreSQL is not running as a standby
   2.377s  n1    PostgreSQL accepts writes on 0/300BC23 on timeline 1
   2.380s  n1    the switchover was rolled back: node 3 did not receive all WAL in time: PostgreSQL is not running as a standby
   4.479s  n1    adding node "n3" to the cluster
   4.482s  world done: n3 joins again
   5.151s  n3    now following "n1"
   6.681s  world healed
healed; elections 0, promotions 1, acknowledged writes lost 0
