// `cluster restore --new-cluster`: restored data become the first node of a new cluster, on a host
// that is in none. The cluster that the backup was made of is not touched.
#pragma once

#include <string>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "net/rpc.hpp"
#include "operations/restore/restore_note.hpp"

namespace repld {

class node_parts;

struct new_cluster_wish {
    std::string name{};
    std::string archive_command{};  // empty: it does not archive yet
    bool replace = false;           // the data that are here may be set aside
};

// Changes nothing. Errors: refused or usage, with the reason why no new cluster can begin here.
[[nodiscard]] task<result<void>> may_begin_cluster(node_parts& here, new_cluster_wish wish);

struct begun_cluster {
    std::string name{};
    std::string old_data{};            // what was here before; empty: nothing
    std::vector<std::string> steps{};  // what was done besides, and is left to do, for people
};
// Precondition: a server beside the data directory shows the restored data. Errors: refused (the
// data of before are in their place, and the restored ones stay beside them), needs_person (it says
// how to go on).
[[nodiscard]] task<result<begun_cluster>> begin_cluster(node_parts& here, new_cluster_wish wish,
                                                        net::progress_sink progress);

// Goes on after the end of a daemon or of a host. The name is empty if nothing was interrupted.
[[nodiscard]] task<result<begun_cluster>> finish_new_cluster(node_parts& here,
                                                             net::progress_sink progress);
// Tells at the start of the daemon that a person has to do that.
[[nodiscard]] task<void> tell_of_unfinished_cluster(node_parts& here);

}  // namespace repld
