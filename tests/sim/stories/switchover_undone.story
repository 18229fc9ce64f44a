# n1 has stopped and given consent to n2, and n2 is cut off before it can be elected. n1 may not
# simply go on under the ballot it closed: it stands again, with a new one (R10).
topology 2 data 1 witness
set lease_duration 1s
set heartbeat_interval 250ms
at 2s switchover n2
at 2100ms cut_node n2 for 4s
calm at 7s
expect lost 0
----
   0.000s  world the schedule begins; n1 leads
   2.000s  world a person asks for a switchover to n2
   2.000s  n1    starting a switchover to "n2"
   2.002s  world done: a person asks for a switchover to n2
   2.095s  n1    released the lease of term 1: switchover to "n2"
   2.097s  n2    "n1" handed over to "n2"
   2.097s  n3    "n1" handed over to "n2"
   2.100s  world n2 is cut off from everybody
   2.113s  n2    requesting votes for term 2 with WAL up to 0/3041574 on timeline 1
   2.495s  n1    PostgreSQL is not running; starting it as a standby
   2.914s  n2    not promoting this node yet: the election for term 2 failed: no majority
   3.107s  n1    requesting votes for term 2 with WAL up to 0/3041574 on timeline 1
   3.111s  n1    "n1" was elected primary for term 2 because this node released its lease: switchover to "n2"
   3.115s  n1    promoting PostgreSQL to timeline 2
   3.197s  n1    PostgreSQL accepts writes on 0/30415C4 on timeline 2
   3.199s  n1    this node is now the primary on timeline 2, which begins at 0/3041574
   3.207s  n1    archives 00000002.history
   3.309s  n2    not promoting this node yet: no majority (1 of 3 voters agree)
   6.202s  n1    a voter has moved on to term 2; requesting votes for term 3 to remain the primary
   6.206s  n1    this node remains the primary in term 3
   6.248s  n2    now following "n1"
   7.000s  world all faults end
   8.600s  world healed
healed; elections 2, promotions 1, acknowledged writes lost 0
