// The WAL archive that all servers share, with history files and foreign segments, and the part of
// one server and its daemon in it (docs/decisions/0011).
#pragma once

#include <map>
#include <set>

#include "core/server.hpp"
#include "postgres/archive/archive_order.hpp"

namespace repld::sim {

class wal_archive {
public:
    // `test ! -f ... && cp ...`: false where a file of that number is there. A placeholder is that
    // of a number that no server was promoted to.
    bool take(timeline_id number, bool placeholder) {
        return history_.emplace(number, placeholder).second;
    }
    [[nodiscard]] bool has(timeline_id number) const { return history_.contains(number); }
    // A server outside the cluster is promoted, and archives its history file.
    timeline_id take_foreign() {
        const timeline_id number = newest() + 1;
        take(number, false);
        foreign_.insert(number);
        return number;
    }
    void remove_foreign_above(timeline_id last) {
        std::erase_if(foreign_, [&](timeline_id t) { return t > last && history_.erase(t) != 0; });
    }
    [[nodiscard]] bool is_foreign(timeline_id number) const { return foreign_.contains(number); }
    // Where a restore of the first base backup ends. PostgreSQL looks number by number, and stops
    // at the first that has no file (findNewestTimeLine in timeline.c).
    [[nodiscard]] timeline_id newest() const {
        timeline_id found = 1;
        while (history_.contains(found + 1)) ++found;
        return found;
    }
    // PostgreSQL refuses to start on such a timeline.
    [[nodiscard]] bool ends_on_placeholder() const {
        const auto last = history_.find(newest());
        return last != history_.end() && last->second;
    }

    // An outside server's segments. The fields are the checker's.
    struct twin {
        duration since{};
        std::optional<version_number> published{};  // this value has to name them
        node_set warned{};                          // standbys that have had that value
    };
    std::map<timeline_id, twin> twins;
    timeline_id reserved = 0;  // a leader has seen it, and has had the time to record that
    duration down_until{};

private:
    std::map<timeline_id, bool> history_;
    std::set<timeline_id> foreign_;
};

struct archiver_room {
    postgres::archiver_view seen{};  // of the server
    // The daemon's order, which is in memory only.
    postgres::archive_order order{};
    timeline_id known = 0;  // the history files up to this one are in the archive
    archive_observation audited{};
    duration audited_at{};
    std::optional<boot_time> reported_at{};  // when the core was first shown that result
    bool could_know = false;                 // that the number of its promotion is taken
    void forget() {
        audited = {};
        order = {};
        known = 0;
    }
};

}  // namespace repld::sim
