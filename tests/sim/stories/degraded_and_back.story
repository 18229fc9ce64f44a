# The only synchronous standby is lost. After degrade_delay the primary goes on alone: first the
# register says that only n1 may lead, then PostgreSQL stops waiting. When n2 is back the same three
# steps lead back, and n2 can take over without losing a write (R21).
topology 2 data 1 witness
set lease_duration 1s
set heartbeat_interval 250ms
set synchronous 1
set degrade_delay 500ms
at 2s cut_node n2 for 3s
at 8s cut_node n1 for 4s
calm at 13s
expect lost 0
----
   0.000s  world the schedule begins; n1 leads
   2.000s  world n2 is cut off from everybody
   2.824s  n1    an election asks of n1, n2, 2 of them
   2.827s  n1    a commit waits for nobody
   2.834s  n1    commits wait for 0 standbys instead of 1; only these can be elected now: n1, 1 of them
   3.297s  n2    is no leader yet: no majority would promise (1 of 3 voters)
   5.479s  n1    an election asks of n1, n2, 2 of them
   5.480s  n1    a commit waits for any 1 of n2
   5.806s  n1    commits are held by the primary and 1 of n1, n2, 1 of them
   8.000s  world n1 is cut off from everybody
   8.589s  n1    stops accepting writes: the lease could not be renewed; no answer from "n2", "n3"
   8.689s  n1    its guard fires: the deadline has passed
   8.696s  n1    released ballot 1.1: the lease could not be renewed; no answer from "n2", "n3"
   8.696s  n1    its PostgreSQL does not run; starts it as a standby
   8.836s  n2    asks for the lead with ballot 2.2, WAL 0/30CDDD1 on timeline 1
   8.840s  n2    was promised ballot 2.2 by a majority, after the lease of "n1" ran out
   8.862s  n2    promotes its PostgreSQL to timeline 3 under ballot 2.2
   8.974s  n2    PostgreSQL accepts writes on 0/30CDE21 on timeline 3
   8.977s  n2    is the primary on timeline 3, which begins at 0/30CDDD1
   8.984s  n2    archives 00000003.history
   9.084s  n2    archives 00000002.history
   9.375s  n1    is no leader yet: no majority would promise (1 of 3 voters)
   9.478s  n2    an election asks of n1, n2, 2 of them
   9.482s  n2    a commit waits for nobody
   9.486s  n2    commits wait for 0 standbys instead of 1; only these can be elected now: n2, 1 of them
  12.240s  n1    its WAL (0/30D78CD on timeline 1) left the cluster's history at 0/30CDDD1 on timeline 1; rejoins
  12.900s  n1    throws away its WAL from 0/30D78CD on timeline 1, is now at 0/31307FE on timeline 3
  12.983s  n1    was rewound
  13.000s  world all faults end
  13.318s  n2    an election asks of n1, n2, 2 of them
  13.320s  n2    a commit waits for any 1 of n1
  13.671s  n2    commits are held by the primary and 1 of n1, n2, 1 of them
  15.200s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 0
