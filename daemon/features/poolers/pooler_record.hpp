// Which databases of which poolers this node has paused, and when they are resumed. Pure.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/result.hpp"
#include "core/time.hpp"
#include "core/types.hpp"

namespace repld {

struct held_databases {
    std::string console;
    std::vector<std::string> names;
    bool operator==(const held_databases&) const = default;

    void fields(auto& field) {
        field.required("console", console);
        field.required("databases", names);
    }
};

struct pooler_record {
    nonce operation = 0;               // the switchover; 0: a restart in place
    std::vector<held_databases> held;  // each console once, since one call at a time resumes it
    bool operator==(const pooler_record&) const = default;
    void add(const held_databases& more);
    [[nodiscard]] bool names(const std::string& console) const;
    [[nodiscard]] bool has(const std::string& console, const std::string& name) const;

    void fields(auto& field) {
        field.required("operation", operation);
        field.required("held", held);
    }
};

[[nodiscard]] std::string encode(const pooler_record& record);
// Error: corrupt.
[[nodiscard]] result<pooler_record> decode_pooler_record(std::string_view text);

struct release_view {
    bool writable = false;   // some primary takes writes, as far as this node knows
    bool routed = true;      // the poolers lead to that one
    bool switching = false;  // a switchover is under way
    bool told = false;       // this node has heard of the operation, or of its end
    bool late = false;       // it should long be over
    bool hopeless = false;   // so long that this node will not hear of its end
    bool ending = false;     // this daemon ends, and nobody would resume them until the next one
};
// A node may be asked to pause before it has heard of the switchover. Then a missing switchover
// does not mean that it is over.
[[nodiscard]] bool may_release(const release_view& v);

struct route_view {
    bool writable = false;  // as in release_view
    bool waiting = false;   // clients of some pooler of this node wait
    bool ready = false;     // this one has paused some, or its console has answered
    bool late = false;      // as in release_view
    bool ending = false;    // as in release_view
};
// While clients wait, PgBouncer is pointed at the new primary before that one accepts writes, and
// nobody waits for a pooler that is down.
[[nodiscard]] bool may_route(const route_view& v);

enum class pooler_step { route, resume };

// Each step of each pooler by itself: a route that fails holds up no RESUME.
class pooler_failures {
public:
    // Returns whether the reason is another one than last time.
    [[nodiscard]] bool add(pooler_step step, const std::string& whose, const std::string& why,
                           boot_time again) {
        failure& its = all_[{step, whose}];
        its.again = again;
        return std::exchange(its.why, why) != why;
    }
    void end(pooler_step step, const std::string& whose) { all_.erase({step, whose}); }
    [[nodiscard]] bool may_try(pooler_step step, const std::string& whose, boot_time now) const {
        const auto found = all_.find({step, whose});
        return found == all_.end() || now >= found->second.again;
    }

private:
    struct failure {
        std::string why;
        boot_time again;
    };
    std::map<std::pair<pooler_step, std::string>, failure> all_;
};

}  // namespace repld
