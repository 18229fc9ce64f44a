# n3 promised n2 its vote and then restarts with a state file from before that promise. Its peers
# remember what it had told them, so it does not vote until the others have taken it back (R24).
topology 3 data
set lease_duration 1s
set heartbeat_interval 250ms
at 2s cut_node n1 for 3s
at 3500ms state_rolled_back n3 1800ms
at 5s kill_postmaster n2 0ms
calm at 7s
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
   3.500s  world the daemon of n3 restarts with its state file of 1800ms ago
   3.601s  n3    fencing PostgreSQL because it is writable without a lease
   3.603s  n3    the state directory is older than "n2" remembers, as after a restore from backup; this node will not vote until a majority has responded and one lease has passed
   3.662s  n3    PostgreSQL is not running; starting it as a standby
   4.802s  n2    not promoting this node yet: no majority (1 of 3 voters agree)
   5.000s  world the postmaster of n2 is killed; a busy backend lives up to 0s longer
   5.029s  n2    PostgreSQL is not running; starting it as a standby
   5.105s  n3    this node has been readmitted and is voting again
   5.111s  n2    this node cannot be promoted: its WAL position is unknown: replay has not reached the end of its WAL
   5.228s  n3    requesting votes for term 3 with WAL up to 0/3050DAA on timeline 2
   5.254s  n3    "n3" was elected primary for term 3 because the cluster had no primary
   5.259s  n3    promoting PostgreSQL to timeline 3
   5.302s  n3    PostgreSQL accepts writes on 0/3050DFA on timeline 3
   5.304s  n3    this node is now the primary on timeline 3, which begins at 0/3050DAA
   5.307s  n1    rejoining this node: its WAL (0/304F90B on timeline 1) has diverged from the cluster at 0/3040E56 on timeline 1
   5.312s  n3    archives 00000003.history
   5.526s  n2    now following "n3"
   5.543s  n1    throws away its WAL from 0/304F90B on timeline 1, is now at 0/305700B on timeline 3
   5.596s  n1    was rewound
   7.000s  world all faults end
   8.600s  world healed
healed; elections 2, promotions 2, acknowledged writes lost 35
