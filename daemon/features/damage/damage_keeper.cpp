#include "features/damage/damage_keeper.hpp"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>
#include <sys/stat.h>

#include <algorithm>

#include "logging/redact.hpp"
#include "node/commands/table.hpp"
#include "node/gather.hpp"
#include "platform/files.hpp"
#include "policy/losses.hpp"

namespace repld {
namespace {

constexpr const char* damage_file_name = "damage.json";
constexpr std::size_t damage_bytes_max = std::size_t{16} << 20U;
constexpr duration damage_disk_limit = std::chrono::seconds(5);
constexpr duration damage_retry_interval = std::chrono::seconds(5);
// Copies of different releases can differ for good.
constexpr duration damage_recheck_interval = std::chrono::minutes(1);
// Closed entries stay this long, so that a member that was away does not reopen them.
constexpr timeline_id damage_timelines_kept = 100;

const activity saving_damage{cause_id::state_directory, "save the record of damage"};

struct stored_damage {
    int version = 1;
    std::uint64_t system_identifier = 0;
    std::vector<api::damage_entry> entries{};

    void fields(auto& field) { API_FIELDS(version, system_identifier, entries); }
};

bool awaits_acknowledgement(const damage_list& record, const api::damage_entry& entry) {
    return std::ranges::count(open_losses(record), entry) > 0 ||
           (entry.tail && entry.tail->transactions > 0 && !entry.is_acknowledged() &&
            loss_of(record, entry) != failover_loss::none);
}

}  // namespace

damage_keeper::damage_keeper(const node_services& node) : node_(node), record_(node.events.damage) {
    node.events.health.add_source([this] { return findings(); });
}

void damage_keeper::add_commands(command_table& table) {
    table.add<api::acknowledge_loss_request>(&damage_keeper::acknowledge, this);
    table.add<api::damage_exchange_request>(
        [this](const api::damage_exchange_request& theirs) -> result<api::damage_entries> {
            if (!is_ready()) return error{errc::unreachable, "this node is still starting"};
            merge(api::decode<api::damage_entries>(theirs.record).value_or(api::damage_entries{}));
            return api::damage_entries{record_.entries()};
        });
}

void damage_keeper::add_jobs(scheduler& jobs) {
    jobs.add(
        {.name = "damage record",
         .runs_in = situation::any,
         .interval = [this] { return record_.is_saved() ? job::never : damage_retry_interval; },
         .trigger =
             [this] {
                 const cluster_state* const state = node_.cluster.state();
                 return state != nullptr &&
                        (tried_ != record_.digest() || cluster_ != state->system_identifier);
             },
         .prepare = [this] { return load(); },
         .run = [this] { return save(); }});
    jobs.add({.name = "damage exchange",
              .runs_in = all_but(situation::election),
              .trigger = [this] { return !differing().empty(); },
              .runs_at_start = false,
              .run = [this] { return exchange(differing()); }});
}

bool damage_keeper::is_ready() const {
    const cluster_state* const state = node_.cluster.state();
    return record_.is_loaded() && state != nullptr && state->system_identifier == cluster_;
}

// The other members restore a copy that cannot be read.
task<void> damage_keeper::load() {
    const auto file = node_.host.config.paths.state / damage_file_name;
    const auto text = co_await node_.host.disk.run(
        async::job(platform::read_file, file, damage_bytes_max), damage_disk_limit);
    stored_damage stored;
    if (text) {
        const auto read = api::decode<stored_damage>(json::parse(*text, nullptr, false));
        if (read && read->version == stored.version)
            stored = *read;
        else
            node_.events.log.warning(fmt::format("ignoring invalid file \"{}\"", file.string()));
    }
    cluster_ = stored.system_identifier;
    record_.load(stored.entries);
}

void damage_keeper::forget_obsolete() {
    const cluster_state& state = *node_.cluster.state();
    const std::uint64_t before = std::exchange(cluster_, state.system_identifier);
    const bool other_cluster = before != 0 && before != cluster_;
    record_.forget([&](const api::damage_entry& entry) {
        return other_cluster ||
               (entry.timeline + damage_timelines_kept < state.last_timeline() &&
                !awaits_acknowledgement(record_.entries(), entry) &&
                std::ranges::count(open_archive_damage(record_, state), entry) == 0);
    });
}

task<void> damage_keeper::save() {
    if (node_.cluster.state() == nullptr) co_return;
    forget_obsolete();
    const std::uint32_t digest = tried_ = record_.digest();
    if (record_.is_saved()) co_return node_.events.health.clear(saving_damage);
    log_new_findings();
    const stored_damage stored{.system_identifier = cluster_, .entries = record_.entries()};
    std::function<result<void>()> write = [file = node_.host.config.paths.state / damage_file_name,
                                           text = api::encode(stored).dump()] {
        return platform::write_file_durably(file, text, S_IRUSR | S_IWUSR);
    };
    const auto written = co_await node_.host.disk.run(std::move(write), damage_disk_limit);
    node_.events.health.report(saving_damage, written);
    if (written) record_.note_saved(digest);
    node_.peers.publish_status();
    node_.cluster.changes.notify();
}

std::vector<node_id> damage_keeper::differing() const {
    std::vector<node_id> found;
    if (!is_ready()) return found;
    for (const member& m : node_.cluster.state()->members) {
        const node_status* const status = node_.peers.status(m.id);
        // [previous release] It keeps no record.
        if (m.id == node_.cluster.id() || status == nullptr || !status->damage ||
            *status->damage == record_.digest())
            continue;
        const auto last = exchanged_.find(m.id);
        if (last != exchanged_.end() &&
            last->second.compared == digests(record_.digest(), *status->damage) &&
            platform::boot_now() < last->second.again_at)
            continue;
        if (node_.peers.is_linked(m.id)) found.push_back(m.id);
    }
    return found;
}

void damage_keeper::merge(const api::damage_entries& theirs) {
    record_.merge(theirs.entries);
    node_.cluster.changes.notify();
}

task<bool> damage_keeper::exchange_with(node_id peer) {
    const node_status* const status = node_.peers.status(peer);
    if (status == nullptr || !status->damage) co_return false;
    const digests compared(record_.digest(), *status->damage);
    const api::damage_exchange_request own{api::encode(api::damage_entries{record_.entries()})};
    const auto theirs = co_await node_.peers.call(peer, own);
    exchanged_[peer] = {compared, platform::boot_now() + (theirs ? damage_recheck_interval
                                                                 : node_.cluster.interval())};
    if (theirs && is_ready()) merge(*theirs);
    co_return theirs.answered;
}

task<void> damage_keeper::exchange(std::vector<node_id> peers) {
    std::vector<task<bool>> calls;
    calls.reserve(peers.size());
    for (const node_id peer : peers) calls.push_back(exchange_with(peer));
    if (!calls.empty()) co_await all_of(std::move(calls));
}

// Each acknowledgement names a revision, so it covers nothing that is found later.
task<result<api::acknowledge_loss_response>> damage_keeper::acknowledge(
    api::acknowledge_loss_request wanted, request_context context) {
    co_await exchange(differing());
    if (!is_ready()) co_return error{errc::unreachable, "this node is still starting"};
    const damage_list record = record_.entries();
    if (!wanted.incident.empty() && !verdict_on(record, wanted.incident))
        co_return error{errc::refused,
                        fmt::format("incident \"{}\" was not found", wanted.incident), "",
                        "Run \"replctl cluster lost\" to list the incidents."};
    api::acknowledge_loss_response done;
    for (const api::damage_entry& each : record) {
        const bool chosen =
            wanted.incident.empty() || (each.tail && each.tail->incident == wanted.incident);
        if (!chosen || !awaits_acknowledgement(record, each)) continue;
        record_.acknowledge(each.kind, each.subject);
        done.acknowledged.push_back(describe_loss(record, each));
    }
    if (!done.acknowledged.empty())
        node_.events.record({severity::notice, "loss_acknowledged",
                             fmt::format("{} has acknowledged that {}", context.by,
                                         fmt::join(done.acknowledged, "; "))});
    const bool saved = co_await await_saved(node_, damage_disk_limit);
    co_await exchange(differing());
    if (!saved)
        co_return error{errc::io, "could not save the acknowledgement in the state directory"};
    co_return done;
}

void damage_keeper::log_new_findings() {
    const std::vector<diagnostic> before = std::exchange(logged_, findings());
    for (const diagnostic& each : logged_)
        if (std::ranges::count(before, each.text, &diagnostic::text) == 0)
            node_.events.log.warning(each.text);
}

// The leader reports for the cluster.
std::vector<diagnostic> damage_keeper::findings() const {
    std::vector<diagnostic> found;
    if (record_.entries().empty() || !is_ready()) return found;
    // [previous release] As the leader it reports nothing, so the data nodes do.
    const node_status* const leader = node_.peers.status(node_.cluster.leader());
    const bool stands_in = node_.server != nullptr && leader != nullptr && !leader->damage;
    if (!node_.cluster.leads() && !stands_in) return found;
    for (const api::damage_entry& each : open_archive_damage(record_, *node_.cluster.state()))
        found.push_back({logging::redact(each.text), each.hint, cause_id::archive_contents});
    for (const api::damage_entry& each : open_losses(record_.entries()))
        found.push_back(diagnose_loss(record_.entries(), each));
    return found;
}

}  // namespace repld
