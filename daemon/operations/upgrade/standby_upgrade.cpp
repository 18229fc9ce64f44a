#include "operations/upgrade/standby_upgrade.hpp"

#include <algorithm>

#include "commands/table.hpp"
#include "platform/boottime.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/member_mark.hpp"
#include "runtime/node_parts.hpp"

namespace repld {

command_handler api_clone;

namespace {

constexpr duration standby_interval = std::chrono::seconds(1);
constexpr duration old_data_limit = std::chrono::seconds(5);
constexpr std::int64_t clone_seconds = 24LL * 3600;
constexpr duration clone_again_least = std::chrono::seconds(5);
constexpr duration clone_again_most = std::chrono::minutes(10);
// A standby that cannot be cloned delays the next one for this long.
constexpr duration earlier_ones_limit = std::chrono::minutes(10);

activity getting_upgraded_data() {
    return {"upgrade", "get the new data after the upgrade",
            "Fix the cause; repld retries by itself.", true};
}

}  // namespace

standby_upgrade::standby_upgrade(node_parts& here) : here_(here), timer_(here.loop) {}

bool standby_upgrade::may_be_due() const {
    const cluster_state* s = here_.state();
    return s != nullptr && s->upgraded && settled_ != s->data_identifier() && !s->paused &&
           here_.is_member() && !here_.leads() && here_.leader() != 0 &&
           here_.core.core().view().writable && !here_.joining.under_way() &&
           !here_.operations.owns_server() && !here_.leaving;
}

task<bool> standby_upgrade::has_old_data() {
    const std::uint64_t wanted = here_.state()->data_identifier();
    std::function<result<std::uint64_t>()> look =
        [data = here_.config.postgres->data_directory, wanted,
         own = here_.core.core().durable().identity]() -> result<std::uint64_t> {
        auto stored = postgres::stored_system_identifier(data);
        if (!stored || *stored == wanted) return stored;
        // Another disk may be mounted there.
        const auto mark = postgres::read_mark(data);
        if (mark && *mark && (*mark)->owner.identity == own) return stored;
        return error{errc::refused, "these are not the data of this node"};
    };
    const auto stored = co_await here_.disk.run(std::move(look), old_data_limit);
    if (stored && *stored == wanted) settled_ = wanted;
    // Data that cannot be read are left to a person.
    co_return stored.has_value() && *stored != wanted;
}

// Standbys take turns in the order of the members. One that does not answer is skipped.
bool standby_upgrade::is_my_turn() const {
    if (platform::boot_now() - due_since_ >= earlier_ones_limit) return true;
    const auto links = here_.mesh.links();
    for (const member& m : here_.state()->members) {
        if (m.id == here_.id()) return true;
        if (m.role != node_role::data || m.id == here_.leader()) continue;
        const bool up = std::any_of(links.begin(), links.end(),
                                    [&](const auto& link) { return link.peer == m.id && link.up; });
        const node_status* status = here_.board.find(m.id);
        if (up && (status == nullptr || !status->streaming)) return false;
    }
    return true;
}

task<void> standby_upgrade::run() {
    while (!here_.stopped) {
        co_await here_.beat.next(timer_, standby_interval);
        if (here_.stopped) co_return;
        if (!may_be_due() || platform::boot_now() < not_before_) continue;
        const bool old = co_await has_old_data();
        if (!old) {
            due_since_ = {};
            here_.health.clear(getting_upgraded_data());
            continue;
        }
        if (due_since_ == boot_time{}) due_since_ = platform::boot_now();
        if (is_my_turn()) co_await clone();
    }
}

task<void> standby_upgrade::clone() {
    const member* leader = here_.state()->find(here_.leader());
    if (leader == nullptr) co_return;
    here_.log.info("its data are older than the upgrade of PostgreSQL: gets the new ones from \"" +
                   leader->name + "\"");
    command_call call;
    // Copies from the primary: a backup that a command restores has the version of before.
    call.args = {{"from", leader->name},
                 {"force", true},
                 {"by_links", true},
                 {"wait_seconds", clone_seconds},
                 {"by", "the upgrade"}};
    const json reply = co_await api_clone(here_, std::move(call));
    if (reply.value("exit_code", 1) == 0) {
        failures_ = 0;
        here_.health.clear(getting_upgraded_data());
        co_return;
    }
    const json none = json::object();
    const json& why = reply.contains("error") ? reply["error"] : none;
    const duration again =
        std::min<duration>(clone_again_most, clone_again_least * (1U << std::min(failures_, 7U)));
    ++failures_;
    not_before_ = platform::boot_now() + again;
    const error failure{errc::io, why.value("message", std::string("no reason was given")),
                        why.value("detail", std::string()), why.value("hint", std::string())};
    here_.health.failed(getting_upgraded_data(), failure);
    here_.log.warning("could not get the new data after the upgrade: " + failure.message + ". " +
                      failure.detail);
}

}  // namespace repld
