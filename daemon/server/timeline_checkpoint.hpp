// A primary's checkpoint on its timeline: pg_rewind of other nodes needs one. Event loop only.
#pragma once

#include "async/asio.hpp"
#include "core/types.hpp"
#include "postgres/server/server.hpp"

namespace repld {

class timeline_checkpoint {
public:
    // `server` outlives this object.
    explicit timeline_checkpoint(postgres::local_server& server) : server_(server) {}

    // Precondition: the server is a primary on this timeline. After a promotion by hand it makes a
    // checkpoint only after minutes.
    task<void> ensure(timeline_id now);
    // A promotion to it begins; write() follows.
    void promised(timeline_id coming) { on_ = coming; }
    task<result<void>> write();

private:
    postgres::local_server& server_;
    timeline_id on_ = 0;  // the last one that is known to have, or to get, a checkpoint
};

}  // namespace repld
