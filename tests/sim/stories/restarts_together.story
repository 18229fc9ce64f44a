# An upgrade restarts all daemons within one lease. The voters have forgotten that n1 holds it, but
# their promise knows the token of n1's guard: n1 leads on, and nobody notices (R9).
topology 2 data 1 witness
set lease_duration 2s
set heartbeat_interval 500ms
at 2s kill_daemon n2 50ms
at 2200ms kill_daemon n3 50ms
at 2400ms kill_daemon n1 50ms
calm at 3s
expect elections 0
expect promotions 0
expect lost 0
expect leader n1 at 3s
expect leader n1 at 5s
----
   0.000s  world the schedule begins; n1 leads
   2.000s  world the daemon of n2 is killed; a new one starts after 50ms
   2.200s  world the daemon of n3 is killed; a new one starts after 50ms
   2.400s  world the daemon of n1 is killed; a new one starts after 50ms
   2.450s  n1    repld was restarted; this node remains the primary once a majority confirms its lease
   2.457s  n1    this node remains the primary in term 2
   2.504s  n2    now following "n1"
   3.000s  world all faults end
   4.600s  world healed
healed; elections 0, promotions 0, acknowledged writes lost 0
