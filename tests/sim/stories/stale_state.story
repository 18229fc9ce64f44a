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
   2.000s  n1    changing cluster settings: lease_duration = 2s, heartbeat_interval = 400ms
   2.004s  world done: a person sets lease_duration to 2s
   2.639s  n3    not promoting this node yet: no majority (1 of 5 voters agree)
   4.000s  world the postmaster of n1 is killed; a busy backend lives up to 0s longer
   4.001s  n1    fencing the primary: PostgreSQL is not running
   4.003s  n1    released the lease of term 1: PostgreSQL is not running
   4.003s  n1    PostgreSQL is not running; starting it as a standby
   4.004s  n5    "n1" released its lease: PostgreSQL is not running
   4.004s  n2    "n1" released its lease: PostgreSQL is not running
   4.006s  n4    "n1" released its lease: PostgreSQL is not running
   4.034s  n2    requesting votes for term 2 with WAL up to 0/30751B5 on timeline 1
   4.039s  n2    "n2" was elected primary for term 2 because "n1" released its lease: PostgreSQL is not running; "n1": an operation on its PostgreSQL server is in progress
   4.043s  n2    promoting PostgreSQL to timeline 2
   4.163s  n2    PostgreSQL accepts writes on 0/3075205 on timeline 2
   4.163s  n2    this node is now the primary on timeline 2, which begins at 0/30751B5
   4.173s  n2    archives 00000002.history
   4.292s  n1    now following "n2"
   7.827s  n3    now following "n2"
   8.000s  world all faults end
   9.600s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 0
