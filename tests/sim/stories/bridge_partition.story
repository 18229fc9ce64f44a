# The link between the primary and one standby fails, the third node hears both. Nobody needs a new
# primary: n2 hears no heartbeat, but n3, which does, would not promise it anything (R19).
topology 3 data
set lease_duration 1s
set heartbeat_interval 250ms
at 2s cut_link n1 n2 for 4s
calm at 7s
expect elections 0
expect lost 0
----
   0.000s  world the schedule begins; n1 leads
   2.000s  world the link between n1 and n2 is cut
   3.124s  n2    not promoting this node yet: no majority (1 of 3 voters agree): "n3": the lease of "n1" is valid for another 998 ms
   7.000s  world all faults end
   8.600s  world healed
healed; elections 0, promotions 0, acknowledged writes lost 0
