# n2 and the witnesses are a majority, but n2 lacks WAL and waits for the position of n3 (R53).
topology 3 data 2 witness
writes every 200ms
at 1s far_host n3 300ms
at 17s cut_stream n1 n2
at 20s reboot n1 20s
calm at 30s
expect leader n3 at 27s
----
   0.000s  world the schedule begins; n1 leads
   1.000s  world round trips to n3 take 300ms
  17.000s  world WAL does not flow between n1 and n2; the daemons hear each other
  20.000s  world n1 reboots; it is back after 20s
  25.880s  n2    not promoting this node yet: no majority (1 of 5 voters agree): "n3": it has more WAL (0/3018EEA on timeline 1) than the candidate (0/3015CA4 on timeline 1); "n4": the lease of "n1" is valid for another 99 ms; "n5": the lease of "n1" is valid for another 98 ms
  26.045s  n3    requesting votes for term 2 with WAL up to 0/3018EEA on timeline 1
  26.345s  n3    "n3" was elected primary for term 2 because the lease of "n1" ran out after it had been unreachable for 6.6 s
  26.633s  n3    promoting PostgreSQL to timeline 2
  26.673s  n3    PostgreSQL accepts writes on 0/3018F3A on timeline 2
  26.675s  n3    this node is now the primary on timeline 2, which begins at 0/3018EEA
  26.683s  n3    archives 00000002.history
  26.857s  n2    now following "n3"
  30.000s  world all faults end
  30.100s  n1    the machine is up again
  30.243s  n1    PostgreSQL is not running; starting it as a standby
  30.824s  n1    rejoining this node: its WAL (0/3019188 on timeline 1) has diverged from the cluster at 0/3018EEA on timeline 1
  31.254s  n1    throws away its WAL from 0/3019188 on timeline 1, is now at 0/301EB83 on timeline 2
  31.327s  n1    was rewound
  33.200s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 1
