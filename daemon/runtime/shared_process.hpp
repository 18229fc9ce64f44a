// What the nodes of one process share (witness_folder). A daemon with a single node has none of it.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>

#include "async/worker_threads.hpp"
#include "boot_timer.hpp"
#include "config/host_config.hpp"
#include "core/result.hpp"
#include "net/peer_mesh.hpp"

namespace repld {

struct shared_process {
    std::shared_ptr<async::worker_threads> threads{};  // for small files
    std::shared_ptr<boot_alarms> alarms{};
    // Lets others reach the mesh at the address of its configuration.
    std::function<result<void>(net::peer_mesh&, const config::peer_section&)> listen{};
    std::size_t nodes = 0;
};

}  // namespace repld
