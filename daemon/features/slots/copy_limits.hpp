// Which copies and helper slots of a standby have to give way (R50). Pure.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "postgres/server/server_types.hpp"

namespace repld {

enum class copy_limit { retention, disk, vacuum };

class copy_limits {
public:
    // With the time that feedback takes, VACUUM waits for less than a minute.
    static constexpr duration stall_limit = std::chrono::seconds(45);

    struct situation {
        const std::vector<postgres::slot_facts>& slots;  // the copies and helper slots
        // When each was last as far as its original, or as replay.
        const std::map<std::string, boot_time>& current_at;
        lsn replay{};
        bool feeds_back = false;  // it streams, with hot_standby_feedback
        std::uint64_t retention_bytes = 0;
        std::uint64_t free_bytes = 0;
        boot_time now{};
        std::set<std::string> overtaken{};  // these give way even though they are in use
    };
    [[nodiscard]] std::map<std::string, copy_limit> check(const situation& s);

private:
    std::map<std::string, boot_time> first_seen_;
    lsn replay_{};
    boot_time replayed_at_{};
    boot_time replaying_since_{};
};

}  // namespace repld
