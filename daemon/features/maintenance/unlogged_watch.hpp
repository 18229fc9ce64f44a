// R58: tells the core and the other members whether the running primary has unlogged rows that an
// orderly restart has to keep. Event loop only.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "async/disk_worker.hpp"
#include "features/maintenance/context.hpp"
#include "node/scheduler.hpp"

namespace repld {

class unlogged_watch {
public:
    explicit unlogged_watch(const maintenance_context& node) : node_(node) {}
    void add_jobs(scheduler& jobs);

    // Looks now. True if there are such rows.
    task<bool> survey();
    // As of the last look.
    [[nodiscard]] std::set<std::string> databases() const;

private:
    task<void> round();
    [[nodiscard]] bool is_primary() const;
    [[nodiscard]] std::string acceptance_stamp() const;

    const maintenance_context& node_;
    std::optional<async::disk_worker> disk_;  // of its own, since a tablespace may hang
    std::set<std::string> databases_;
    // What the last survey was based on.
    std::set<std::uint32_t> with_pages_;
    std::string stamp_;
    boot_time survey_due_{};
    duration scan_time_{};
};

}  // namespace repld
