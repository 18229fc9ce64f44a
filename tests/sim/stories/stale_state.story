# n3 is away while the lease changes, n2 takes over and n1 comes back. It returns with a value of
# three versions ago, learns the newest one and disturbs nobody.
topology 3 data 2 witness
set lease_duration 1s
set heartbeat_interval 250ms
at 1500ms cut_node n3 for 6s
at 2s set_lease 2s
at 4s kill_postmaster n1 0ms
calm at 8s
expect lost 0
----
   0.000s  world the schedule begins; n1 leads
   1.500s  world n3 is cut off from everybody
   2.000s  world a person sets lease_duration to 2s
   2.000s  n1    changes settings: lease_duration = 2s, heartbeat_interval = 400ms
   2.004s  world done: a person sets lease_duration to 2s
   2.639s  n3    is no leader yet: no majority would promise (1 of 5 voters)
   4.000s  world the postmaster of n1 is killed; a busy backend lives up to 0s longer
   4.001s  n1    stops accepting writes: its PostgreSQL has died
   4.003s  n1    released ballot 1.1: its PostgreSQL has died
   4.003s  n1    its PostgreSQL does not run; starts it as a standby
   4.004s  n5    "n1" released its lease under ballot 1.1: its PostgreSQL has died
   4.004s  n2    "n1" released its lease under ballot 1.1: its PostgreSQL has died
   4.006s  n4    "n1" released its lease under ballot 1.1: its PostgreSQL has died
   4.034s  n2    asks for the lead with ballot 2.2, WAL 0/30751B5 on timeline 1
   4.039s  n2    was promised ballot 2.2 by a majority, after "n1" released its lease under ballot 1.1: its PostgreSQL has died; "n1": its PostgreSQL is busy
   4.044s  n2    promotes its PostgreSQL to timeline 3 under ballot 2.2
   4.125s  n2    PostgreSQL accepts writes on 0/3075205 on timeline 3
   4.125s  n2    is the primary on timeline 3, which begins at 0/30751B5
   4.135s  n2    archives 00000003.history
   4.235s  n2    archives 00000002.history
   4.296s  n1    follows "n2"
   8.000s  world all faults end
   8.519s  n3    follows "n2"
  10.100s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 0
