// How long the two ends of a connection wait for each other when packets are lost. Pure.
#pragma once

#include "postgres/client/conninfo.hpp"

namespace repld::postgres {

// The same for a walreceiver (primary_conninfo). The standby's kernel gives up a silent upstream
// after about 10 s, and the upstream's walsender gives up this standby after the same time. This
// replaces wal_receiver_timeout and wal_sender_timeout, 60 s each by default. Both ends, because a
// forgotten walsender keeps its slot, and the standby's next connection is refused. Settings in the
// conninfo stay, also wal_sender_timeout in its options. Not for base backups and rewinds: a slow
// disk makes these silent for longer.
[[nodiscard]] conninfo with_bounded_silence(conninfo upstream);
// Only gives up a dead host after about 10 s, by this end's kernel. A living host answers its
// probes, however slow the server is. The default is more than two hours.
[[nodiscard]] conninfo with_bounded_host_silence(conninfo other);
// An invalid or empty string stays as it is.
[[nodiscard]] std::string with_bounded_silence(const std::string& upstream);

}  // namespace repld::postgres
