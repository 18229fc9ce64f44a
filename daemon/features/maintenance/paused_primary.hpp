// Nobody is elected in a paused cluster, so a primary whose host is rebooted then has to come back
// as the primary. It does so only if its data is as the shutdown left it, and a majority confirms
// that the cluster is still paused (R34). Event loop only.
#pragma once

#include <filesystem>

#include "features/maintenance/context.hpp"

namespace repld {

class paused_primary_restart {
public:
    explicit paused_primary_restart(const maintenance_context& node) : node_(node) {}

    // Precondition: the primary was just shut down cleanly, because its host is going down.
    task<void> record_shutdown();
    // Once, when the daemon starts.
    task<void> run();
    // For a start by systemd (R32). Waits a moment for the majority if it is being asked.
    task<bool> allows_start();

private:
    enum class phase { checking, confirmed, done };

    [[nodiscard]] std::filesystem::path record_file() const;
    [[nodiscard]] bool is_paused_for_this_node() const;
    task<bool> record_matches_data();
    task<void> restart();
    task<result<void>> start_as_primary();

    const maintenance_context& node_;
    phase phase_ = phase::checking;
};

}  // namespace repld
