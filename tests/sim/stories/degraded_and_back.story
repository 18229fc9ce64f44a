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
   2.824s  n1    failover needs both n1 and n2 to respond
   2.827s  n1    commits wait for no standby
   2.834s  n1    no synchronous standby is available; commits are asynchronous and automatic failover is disabled until one returns
   3.297s  n2    not promoting this node yet: no majority (1 of 3 voters agree)
   5.479s  n1    failover needs both n1 and n2 to respond
   5.480s  n1    commits wait for n2
   5.806s  n1    synchronous replication is active: commits wait for n2
   8.000s  world n1 is cut off from everybody
   8.589s  n1    fencing the primary: the lease could not be renewed; no response from "n2", "n3"
   8.689s  n1    its guard fires: the deadline has passed
   8.696s  n1    released the lease of term 1: the lease could not be renewed; no response from "n2", "n3"
   8.696s  n1    PostgreSQL is not running; starting it as a standby
   8.836s  n2    requesting votes for term 2 with WAL up to 0/30CDDD1 on timeline 1
   8.840s  n2    "n2" was elected primary for term 2 because the lease of "n1" ran out after it had been unreachable for 1.0 s
   8.862s  n2    promoting PostgreSQL to timeline 3
   8.974s  n2    PostgreSQL accepts writes on 0/30CDE21 on timeline 3
   8.977s  n2    this node is now the primary on timeline 3, which begins at 0/30CDDD1
   8.984s  n2    archives 00000003.history
   9.084s  n2    archives 00000002.history
   9.375s  n1    not promoting this node yet: no majority (1 of 3 voters agree)
   9.478s  n2    failover needs both n1 and n2 to respond
   9.482s  n2    commits wait for no standby
   9.486s  n2    no synchronous standby is available; commits are asynchronous and automatic failover is disabled until one returns
  12.240s  n1    rejoining this node: its WAL (0/30D78CD on timeline 1) has diverged from the cluster at 0/30CDDD1 on timeline 1
  12.900s  n1    throws away its WAL from 0/30D78CD on timeline 1, is now at 0/31307FE on timeline 3
  12.983s  n1    was rewound
  13.000s  world all faults end
  13.318s  n2    failover needs both n1 and n2 to respond
  13.320s  n2    commits wait for n1
  13.671s  n2    synchronous replication is active: commits wait for n1
  15.200s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 0
