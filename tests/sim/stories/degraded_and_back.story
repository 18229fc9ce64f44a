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
   2.515s  n1    failover needs both n1 and n2 to respond
   2.517s  n1    no synchronous standby is available; commits are asynchronous and automatic failover is disabled until one returns
   2.517s  n1    commits are confirmed by no standby
   3.297s  n2    not promoting this node yet: no majority (1 of 3 voters agree)
   5.498s  n1    failover needs both n1 and n2 to respond
   5.500s  n1    commits are confirmed by n2
   5.825s  n1    synchronous replication is active: commits are confirmed by n2
   8.000s  world n1 is cut off from everybody
   8.505s  n1    failover needs both n1 and n2 to respond
   8.609s  n1    fencing the primary: the lease could not be renewed; no response from "n2", "n3"
   8.709s  n1    its guard fires: the deadline has passed
   8.715s  n1    released the lease of term 1: the lease could not be renewed; no response from "n2", "n3"
   8.715s  n1    PostgreSQL is not running; starting it as a standby
   8.856s  n2    requesting votes for term 2 with WAL up to 0/30D59B7 on timeline 1
   8.860s  n2    "n2" was elected primary for term 2 because the lease of "n1" ran out after it had been unreachable for 1.0 s
   8.878s  n2    promoting PostgreSQL to timeline 2
   8.960s  n2    PostgreSQL accepts writes on 0/30D5A07 on timeline 2
   8.962s  n2    this node is now the primary on timeline 2, which begins at 0/30D59B7
   8.963s  n2    failover needs both n1 and n2 to respond
   8.967s  n2    no synchronous standby is available; commits are asynchronous and automatic failover is disabled until one returns
   8.967s  n2    commits are confirmed by no standby
   8.970s  n2    archives 00000002.history
   9.394s  n1    not promoting this node yet: no majority (1 of 3 voters agree)
  12.228s  n1    rejoining this node: its WAL (0/30E06C4 on timeline 1) has diverged from the cluster at 0/30D59B7 on timeline 1
  12.574s  n1    throws away its WAL from 0/30E06C4 on timeline 1, is now at 0/313314D on timeline 2
  12.667s  n1    was rewound
  12.814s  n2    failover needs both n1 and n2 to respond
  12.817s  n2    commits are confirmed by n1
  13.000s  world all faults end
  13.168s  n2    synchronous replication is active: commits are confirmed by n1
  14.700s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 0
