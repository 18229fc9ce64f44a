# The others leave a switchover to a target with a slow disk, until its link goes down (R53).
topology 3 data
writes every 200ms
at 1s slow_fsync n3 2s for 25s
at 20s switchover n3
at 26s reboot n3 10s
calm at 32s
expect lost 0
expect leader nobody at 25s
expect leader n1 at 31s
----
   0.000s  world the schedule begins; n1 leads
   1.000s  world an fsync on n3 takes 2s
  20.000s  world a person asks for a switchover to n3
  20.000s  n1    starting a switchover to "n3"
  20.003s  world done: a person asks for a switchover to n3
  20.116s  n1    released the lease of term 1: switchover to "n3"
  20.117s  n2    "n1" handed over to "n3"
  20.118s  n3    "n1" handed over to "n3"
  20.516s  n1    PostgreSQL is not running; starting it as a standby
  20.992s  n2    not promoting this node yet: waiting for the target of the switchover: "n3"
  21.101s  n1    not promoting this node yet: waiting for the target of the switchover: "n3"
  26.000s  world n3 reboots; it is back after 10s
  27.743s  n1    requesting votes for term 2 with WAL up to 0/3019200 on timeline 1
  27.775s  n1    "n1" was elected primary for term 2 because this node released its lease: switchover to "n3"
  27.778s  n1    promoting PostgreSQL to timeline 2
  27.817s  n1    PostgreSQL accepts writes on 0/3019250 on timeline 2
  27.818s  n1    this node is now the primary on timeline 2, which begins at 0/3019200
  27.827s  n1    archives 00000002.history
  27.850s  n2    now following "n1"
  32.000s  world all faults end
  32.100s  n3    the machine is up again
  32.505s  n3    PostgreSQL is not running; starting it as a standby
  33.250s  n3    now following "n1"
  34.800s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 0
