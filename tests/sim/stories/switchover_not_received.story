# n2 is cut off before it has the shutdown checkpoint: nobody can lead but n1, which starts its
# PostgreSQL again under the lease that it still holds. No ballot was closed, none is needed.
topology 2 data 1 witness
set lease_duration 1s
set heartbeat_interval 250ms
at 2s switchover n2
at 2070ms cut_node n2 for 4s
calm at 7s
expect lost 0
----
   0.000s  world the schedule begins; n1 leads
   2.000s  world a person asks for a switchover to n2
   2.000s  n1    starting a switchover to "n2"
   2.002s  world done: a person asks for a switchover to n2
   2.070s  world n2 is cut off from everybody
   3.340s  n2    not promoting this node yet: no majority (1 of 3 voters agree)
   4.189s  n1    restarting the old primary: "n2" did not receive all WAL in time: it is not responding
   4.300s  n1    PostgreSQL accepts writes on 0/3041574 on timeline 1
   4.305s  n1    the switchover was rolled back: "n2" did not receive all WAL in time: it is not responding
   7.000s  world all faults end
   8.600s  world healed
healed; elections 0, promotions 0, acknowledged writes lost 0
