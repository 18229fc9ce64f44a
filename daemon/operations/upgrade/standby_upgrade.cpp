#include "operations/upgrade/standby_upgrade.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "operations/rejoin/rejoin.hpp"
#include "platform/boottime.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/member_mark.hpp"

namespace repld {

namespace {

constexpr duration standby_interval = std::chrono::seconds(1);
constexpr duration old_data_limit = std::chrono::seconds(5);
constexpr duration clone_retry_least = std::chrono::seconds(5);
constexpr duration clone_retry_most = std::chrono::minutes(10);
// A standby that cannot be cloned delays the next one for this long.
constexpr duration turn_limit = std::chrono::minutes(10);

activity getting_upgraded_data() {
    return {cause_id::upgrade, "get the new data after the upgrade",
            "Fix the cause; repld retries automatically.", true};
}

}  // namespace

bool standby_upgrade::may_be_due() const {
    const cluster_service& cluster = node_.cluster;
    const cluster_state* s = cluster.state();
    return s != nullptr && s->upgraded && up_to_date_with_ != s->data_identifier() && !s->paused &&
           !cluster.leads() && cluster.leader() != 0 && cluster.view().writable;
}

task<bool> standby_upgrade::has_old_data() {
    const std::uint64_t wanted = node_.cluster.state()->data_identifier();
    std::function<result<std::uint64_t>()> job =
        [data = node_.host.config.postgres->data_directory, wanted,
         own = node_.cluster.durable().identity]() -> result<std::uint64_t> {
        auto stored = postgres::stored_system_identifier(data);
        if (!stored || *stored == wanted) return stored;
        // Another disk may be mounted there.
        const auto mark = postgres::read_mark(data);
        if (mark && *mark && (*mark)->owner.identity == own) return stored;
        return error{errc::refused, "the data directory does not belong to this node"};
    };
    const auto stored = co_await node_.host.disk.run(std::move(job), old_data_limit);
    if (stored && *stored == wanted) up_to_date_with_ = wanted;
    // Data that cannot be read is left to the operator.
    co_return stored.has_value() && *stored != wanted;
}

// Standbys take turns in the order of the members. One that does not answer is skipped.
bool standby_upgrade::is_my_turn() const {
    if (platform::boot_now() - due_since_ >= turn_limit) return true;
    for (const member& m : node_.cluster.state()->members) {
        if (m.id == node_.cluster.id()) return true;
        if (m.role != node_role::data || m.id == node_.cluster.leader()) continue;
        const node_status* status = node_.peers.status(m.id);
        if (node_.peers.is_linked(m.id) && (status == nullptr || !status->streaming)) return false;
    }
    return true;
}

void standby_upgrade::add_jobs(scheduler& jobs) {
    jobs.add(
        {.name = "standby upgrade",
         .runs_in = situation::server_busy,
         .interval = [this] { return std::max(standby_interval, std::exchange(backoff_, {})); },
         .runs_at_start = false,
         .run = [this] { return check(); }});
}

task<void> standby_upgrade::check() {
    if (!may_be_due()) co_return;
    const bool old = co_await has_old_data();
    if (!old) {
        due_since_ = {};
        co_return node_.events.health.clear(getting_upgraded_data());
    }
    if (due_since_ == boot_time{}) due_since_ = platform::boot_now();
    if (is_my_turn()) co_await clone();
}

task<void> standby_upgrade::clone() {
    const member* leader = node_.cluster.find(node_.cluster.leader());
    if (leader == nullptr) co_return;
    node_.events.log.info(fmt::format(
        R"(the local data predates the PostgreSQL upgrade; getting the upgraded data from "{}")",
        leader->name));
    // Not the clone command of repld.yaml: a backup would have the old version.
    api::clone_request request;
    request.copy.from = leader->name;
    request.copy.by_links = true;
    request.force = true;
    request.wait = std::chrono::hours(24);
    request.by = "the upgrade";
    const request_context call{.by = request.by};
    const auto reply = co_await clone_standby(node_.rejoining, request, call);
    if (reply.succeeded()) {
        failures_ = 0;
        node_.events.health.clear(getting_upgraded_data());
        co_return;
    }
    backoff_ =
        std::min<duration>(clone_retry_most, clone_retry_least * (1U << std::min(failures_, 7U)));
    ++failures_;
    const error failure = reply ? error{errc::io, "no reason was given"} : reply.error();
    node_.events.health.failed(getting_upgraded_data(), failure);
    node_.events.log.warning(fmt::format("could not get the new data after the upgrade: {}. {}",
                                         failure.message, failure.detail));
}

}  // namespace repld
