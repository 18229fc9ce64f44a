# Four standbys stand at the same position when the primary dies, and the network is bad. Whoever
# fails waits longer every time, so that one of them wins (R19).
topology 5 data
set lease_duration 1s
set heartbeat_interval 250ms
delay 1ms 150ms
at 2s reboot n1 5s
at 2s storm 30% for 4s
calm at 8s
----
   0.000s  world the schedule begins; n1 leads
   0.011s  n5    now following "n1"
   2.000s  world n1 reboots; it is back after 5s
   2.000s  world a storm on the network: 30% of the messages are lost, others late or twice
   3.478s  n2    not promoting this node yet: no majority (1 of 5 voters agree): "n3": the lease of "n1" is valid for another 70 ms; "n5": it has more WAL (0/303F696 on timeline 1) than the candidate (0/303E405 on timeline 1)
   3.539s  n5    not promoting this node yet: no majority (1 of 5 voters agree)
   3.585s  n4    not promoting this node yet: no majority (1 of 5 voters agree): "n5": it has more WAL (0/303F696 on timeline 1) than the candidate (0/303E953 on timeline 1)
   3.590s  n3    not promoting this node yet: no majority (1 of 5 voters agree): "n2": it has more WAL (0/303E405 on timeline 1) than the candidate (0/303B7E3 on timeline 1)
   3.874s  n2    not promoting this node yet: no majority (2 of 5 voters agree): "n4": it has more WAL (0/303E953 on timeline 1) than the candidate (0/303E405 on timeline 1); "n5": it has more WAL (0/303F696 on timeline 1) than the candidate (0/303E405 on timeline 1)
   4.202s  n5    not promoting this node yet: no majority (2 of 5 voters agree)
   5.004s  n5    requesting votes for term 2 with WAL up to 0/303F696 on timeline 1
   6.029s  n5    "n5" was elected primary for term 2 because the lease of "n1" ran out after it had been unreachable for 4.1 s
   6.224s  n5    promoting PostgreSQL to timeline 2
   6.311s  n5    PostgreSQL accepts writes on 0/303F6E6 on timeline 2
   6.314s  n5    this node is now the primary on timeline 2, which begins at 0/303F696
   6.321s  n5    archives 00000002.history
   6.355s  n2    now following "n5"
   6.393s  n4    now following "n5"
   6.394s  n3    now following "n5"
   7.000s  n1    the machine is up again
   7.122s  n1    PostgreSQL is not running; starting it as a standby
   7.275s  n1    rejoining this node: its WAL (0/3040E56 on timeline 1) has diverged from the cluster at 0/303F696 on timeline 1
   7.784s  n1    throws away its WAL from 0/3040E56 on timeline 1, is now at 0/3065586 on timeline 2
   7.827s  n1    was rewound
   8.000s  world all faults end
   9.600s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 6
