// Cancelling a statement that ran out of time.
#pragma once

#include <libpq-fe.h>

namespace repld::postgres {

// Asks the server, on a separate connection, to cancel the statement that `connection` runs.
// PQcancel blocks, for minutes when the host drops packets, so it runs on a detached thread. At
// most four run at a time; a request above that is dropped. There is no guarantee: the statement
// may have ended, or the request may never arrive.
void cancel_in_background(PGconn* connection) noexcept;

}  // namespace repld::postgres
