// Gives this host's server the data of the leader's branch: by pg_rewind, or by a clone. Event loop
// only.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "core/server.hpp"
#include "core/time.hpp"
#include "postgres/rewind/lost_wal.hpp"
#include "postgres/server/server_controller.hpp"
#include "server/rewind_marks.hpp"
#include "server/server_context.hpp"
#include "server/server_copies.hpp"
#include "server/server_repair.hpp"
#include "server/task_lane.hpp"

namespace repld {

class server_rejoin {
public:
    // The references outlive this object. `last`: the last look at the server.
    server_rejoin(postgres::server_controller& server, server_copies& copies,
                  const server_host_context& context, const postgres::observation& last,
                  task_progress& progress);

    // The server is stopped afterwards. The result names the steps and the losses.
    task<result<std::string>> run(rejoin_server t);
    // True for a former primary that still runs the processes of its crash recovery.
    task<bool> must_restart_to_stream();
    [[nodiscard]] rewind_marks& marks() { return marks_; }
    [[nodiscard]] server_repair& repair() { return repair_; }
    // Saves the WAL and the rows that a clone would destroy, and may leave the server stopped.
    // Returns a line for each thing that was saved, or could not be.
    task<std::vector<std::string>> save_lost_data(rejoin_server t);
    // By the last run().
    [[nodiscard]] clone_origin cloned() const { return cloned_; }

private:
    task<result<std::string>> clone_again(std::string source, std::string why, rejoin_server t);
    task<result<std::string>> repair_as_ordered(clone_wish wish, rejoin_server t);
    task<std::optional<postgres::lost_wal>> set_wal_aside(rejoin_server t);
    task<result<std::string>> save_lost_rows(rejoin_server t);

    postgres::server_controller& server_;
    server_copies& copies_;
    const server_host_context& context_;
    const postgres::observation& last_;
    task_progress& progress_;
    rewind_marks marks_;
    server_repair repair_;
    clone_origin cloned_ = clone_origin::none;
};

}  // namespace repld
