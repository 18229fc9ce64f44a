# All hosts shut down, the primary last. It answers the first candidate before it knows where its WAL
# ends, with the position of its last heartbeat. The candidate must go on waiting (R36).
seed 161018669771034
topology 3 data 2 witness
host n1 rate 13200ppm
host n5 rate 33071ppm disk 56ms
set lease_duration 1300ms
set heartbeat_interval 240ms
set clock_drift_max 4%
set failover_limit off
set primary_wait 8s
set degrade_delay 500ms
set hold_commits off
writes every 50ms
at 1900ms shut_down n2 6500ms for 1500ms
at 2150ms shut_down n4 3500ms for 1500ms
at 2340ms shut_down n5 5s for 1500ms
at 3100ms shut_down n3 4s for 1500ms
at 3500ms shut_down n1 5500ms for 1500ms
calm at 9400ms
----
   0.000s  world the schedule begins; n1 leads
   0.023s  n3    now following "n1"
   1.900s  world n2 shuts down; it is back after 6500ms
   1.902s  n2    its host has shut down
   2.150s  world n4 shuts down; it is back after 3500ms
   2.152s  n4    its host has shut down
   2.340s  world n5 shuts down; it is back after 5s
   2.374s  n5    its host has shut down
   3.100s  world n3 shuts down; it is back after 4s
   3.103s  n3    its host has shut down
   3.269s  n1    fencing the primary: the lease could not be renewed; no response from "n2", "n4", "n5"
   3.387s  n1    its guard fires: the deadline has passed
   3.395s  n1    released the lease of term 1: the lease could not be renewed; no response from "n2", "n4", "n5"
   3.395s  n1    PostgreSQL is not running; starting it as a standby
   3.500s  world n1 shuts down; it is back after 5500ms
   3.500s  n1    its host has shut down
   5.652s  n4    the machine is up again
   7.103s  n3    the machine is up again
   7.275s  n3    PostgreSQL is not running; starting it as a standby
   7.374s  n5    the machine is up again
   8.402s  n2    the machine is up again
   8.440s  n2    PostgreSQL is not running; starting it as a standby
   8.875s  n3    not promoting this node yet: no majority (2 of 5 voters agree): "n2": it was restarted and will not vote for another 1.2 s; "n5": it was restarted and will not vote for another 451 ms
   9.000s  n1    the machine is up again
   9.071s  n1    PostgreSQL is not running; starting it as a standby
   9.400s  world all faults end
   9.462s  n3    recovered 5469B of WAL that "n1" had not sent
   9.462s  n3    requesting votes for term 2 with WAL up to 0/301217F on timeline 1
   9.503s  n3    "n3" was elected primary for term 2 because the cluster had no primary; "n1": it was restarted and will not vote for another 900 ms; "n2": it was restarted and will not vote for another 275 ms
   9.584s  n3    promoting PostgreSQL to timeline 2
   9.660s  n3    PostgreSQL accepts writes on 0/30121CF on timeline 2
   9.662s  n3    this node is now the primary on timeline 2, which begins at 0/301217F
   9.670s  n3    archives 00000002.history
   9.697s  n1    now following "n3"
   9.700s  n2    now following "n3"
  11.200s  world healed
healed; elections 1, promotions 1, acknowledged writes lost 0
