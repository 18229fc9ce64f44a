#include "slots/slots.hpp"

#include <algorithm>
#include <set>

#include "platform/boottime.hpp"
#include "postgres/client/connection.hpp"
#include "runtime/local_node.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration let_go_limit = std::chrono::seconds(15);
constexpr duration drop_limit = std::chrono::seconds(5);

}  // namespace

// Done once: when the mark is gone, the settings are the owner's. Returns the settings that could
// not be reset.
task<std::string> slot_keeper::let_server_go() {
    if (letting_go_) {
        const auto gone = [this] { return !letting_go_; };
        co_await here_.changes.until(gone, platform::boot_now() + let_go_limit);
        co_return std::string();
    }
    letting_go_ = true;
    const auto done = co_await here_.server->server().let_go(let_go_limit);
    const auto seen = co_await here_.server->look();
    left_.clear();
    for (const auto& slot : seen.slots)
        if (slot.physical && slot.name.starts_with("repld_")) left_.insert(slot.name);
    letting_go_ = false;
    here_.changes.notify();
    const std::string& cluster = here_.core.core().durable().cluster;
    if (done) {
        here_.log.info("this node has left cluster \"" + cluster +
                       "\"; its PostgreSQL is a standby without a primary and may be promoted");
        co_return std::string();
    }
    std::string wrong = done.error().message;
    for (const std::string& more : {done.error().detail, done.error().hint})
        if (!more.empty()) wrong += (wrong.ends_with('.') ? " " : ". ") + more;
    here_.log.warning("this node has left cluster \"" + cluster +
                      "\"; not everything was taken back in its PostgreSQL: " + wrong);
    co_return wrong;
}

bool slot_keeper::is_let_go() const {
    return here_.core.core().durable().has_left() && here_.server->last().core.marked.empty();
}

// No daemon moves the slots of a server that has left. Once its mark is gone, only the slots that
// were in use at that moment are repld's. All others are the owner's, even with such a name.
task<result<void>> slot_keeper::drop_left() {
    if (!is_let_go()) {
        std::vector<std::string> none;
        co_return co_await here_.server->server().ensure_slots(std::move(none));
    }
    const std::set<std::string> names = left_;
    for (const std::string& name : names) {
        const auto gone = co_await here_.server->server().query_value(
            "SELECT count(pg_catalog.pg_drop_replication_slot(slot_name))::text FROM "
            "pg_catalog.pg_replication_slots WHERE NOT active AND slot_name = " +
                postgres::quote_literal(name),
            drop_limit);
        if (!gone) co_return gone.error();
        const auto& slots = here_.server->last().slots;
        const bool there = std::any_of(slots.begin(), slots.end(),
                                       [&](const auto& slot) { return slot.name == name; });
        if (*gone != "0" || !there) left_.erase(name);
    }
    co_return result<void>{};
}

}  // namespace repld
