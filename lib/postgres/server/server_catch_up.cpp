// R16: fetches WAL that this candidate lacks from a standby that has it and cannot lead.
#include <algorithm>

#include "postgres/server/server_rule.hpp"
#include "postgres/server/server_state.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

constexpr duration catch_up_look_again = 5ms;
// Time kept for freezing again.
constexpr duration freeze_min = 100ms;
constexpr duration freeze_max = 1s;

}  // namespace

task<result<wal_position>> local_server::catch_up(std::string source_conninfo, wal_position target,
                                                  boot_time deadline) {
    const auto held = state_;
    auto source = conninfo::parse(source_conninfo);
    if (!source) co_return std::move(source).error();
    source->remove("fallback_application_name");
    source->set("application_name", catch_up_name);

    observation seen = co_await held->look(until(deadline));
    if (seen.core.state != server_state::standby) {
        error e{errc::refused, "cannot fetch WAL for PostgreSQL, which is no standby"};
        if (!seen.core.reason.empty()) e.detail = "State: " + seen.core.reason + ".";
        co_return e;
    }
    held->frozen = {};
    auto ended = co_await held->link.end_abandoned("primary_conninfo", deadline);
    if (!ended) co_return std::move(ended).error();
    // Without a slot: the source keeps none for this node.
    setting_changes changes{{"primary_slot_name", std::string()},
                            {"primary_conninfo", source->to_string()}};
    const auto told = co_await held->running.change(std::move(changes), deadline);

    const duration share = std::clamp<duration>(until(deadline) / 5, freeze_min, freeze_max);
    bool reached = false;
    while (told && !reached && until(deadline) > share) {
        seen = co_await held->look(until(deadline) - share / 2);
        reached = seen.core.position && *seen.core.position >= target;
        if (!reached) co_await pause_for(catch_up_look_again);
    }
    // Always: the next promise of this node requires that it is frozen.
    auto frozen = co_await freeze(std::max(until(deadline), freeze_min));
    if (!frozen || !told) co_return frozen ? result<wal_position>(told.error()) : frozen;
    if (*frozen < target) {
        co_return time_is_up("fetch WAL up to " + to_string(target),
                             "It is frozen again at " + to_string(*frozen) + ".");
    }
    co_return *frozen;
}

}  // namespace repld::postgres
