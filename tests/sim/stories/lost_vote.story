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
   2.359s  n1    two heartbeat rounds found no majority: commits wait instead of being acknowledged
   2.603s  n1    stops accepting writes: the lease could not be renewed; no answer from "n2", "n3"
   2.703s  n1    its guard fires: the deadline has passed
   2.709s  n1    released ballot 1.1: the lease could not be renewed; no answer from "n2", "n3"
   2.709s  n1    its PostgreSQL does not run; starts it as a standby
   2.847s  n3    asks for the lead with ballot 2.3, WAL 0/3040E56 on timeline 1
   2.873s  n3    was promised ballot 2.3 by a majority, after the lease of "n1" ran out
   2.876s  n3    promotes its PostgreSQL to timeline 3 under ballot 2.3
   2.906s  n3    PostgreSQL accepts writes on 0/3040EA6 on timeline 3
   2.906s  n3    is the primary on timeline 3, which begins at 0/3040E56
   2.916s  n3    archives 00000003.history
   2.938s  n2    follows "n3"
   3.016s  n3    archives 00000002.history
   3.388s  n1    is no leader yet: no majority would promise (1 of 3 voters)
   3.500s  world the daemon of n3 restarts with its state file of 1800ms ago
   3.602s  n3    its PostgreSQL is writable without a lease; stops it
   3.603s  n3    the state directory of this node is older than what "n2" remembers of it; it does not vote until a majority of the others has told what it knows and one lease has passed
   3.643s  n3    its PostgreSQL does not run; starts it as a standby
   4.710s  n2    is no leader yet: no majority would promise (1 of 3 voters)
   5.000s  world the postmaster of n2 is killed; a busy backend lives up to 0s longer
   5.001s  n2    its PostgreSQL does not run; starts it as a standby
   5.104s  n3    a majority has answered and one lease has passed; votes again
   5.116s  n2    does not try to become the leader: its WAL position is not known: replay has not reached the end of its WAL
   5.227s  n3    asks for the lead with ballot 3.3, WAL 0/3053B6A on timeline 3
   5.253s  n3    was promised ballot 3.3 by a majority, after a start without a leader
   5.258s  n3    promotes its PostgreSQL to timeline 5 under ballot 3.3
   5.355s  n3    PostgreSQL accepts writes on 0/3053BBA on timeline 5
   5.357s  n3    is the primary on timeline 5, which begins at 0/3053B6A
   5.361s  n1    its WAL (0/304F90B on timeline 1) left the cluster's history at 0/3040E56 on timeline 1; rejoins
   5.365s  n3    archives 00000005.history
   5.465s  n3    archives 00000004.history
   5.526s  n2    follows "n3"
   5.596s  n1    throws away its WAL from 0/304F90B on timeline 1, is now at 0/305A438 on timeline 5
   5.649s  n1    was rewound
   7.000s  world all faults end
   8.600s  world healed
healed; elections 2, promotions 2, acknowledged writes lost 35
