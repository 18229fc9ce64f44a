// The WAL that this host's dead primary has written and not sent (R35). Event loop only.
#pragma once

#include <optional>
#include <string>

#include "async/asio.hpp"
#include "core/server.hpp"
#include "core/types.hpp"
#include "logging/log.hpp"
#include "postgres/server/server.hpp"

namespace repld {

class left_wal {
public:
    // `server` and `log` outlive this object.
    left_wal(postgres::local_server& server, logging::logger& log) : server_(server), log_(log) {}

    // After a fence: its end, where it can be told.
    task<std::optional<wal_position>> find();
    // Some bytes of it, from there on. Errors: refused, io, timed_out.
    task<result<std::string>> read(wal_position from) const;
    // A task begins. The WAL stays as it is until this server follows another one.
    void begins(const server_task& what);

private:
    postgres::local_server& server_;
    logging::logger& log_;
    std::optional<wal_position> end_;
};

}  // namespace repld
