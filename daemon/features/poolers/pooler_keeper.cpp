#include "features/poolers/pooler_keeper.hpp"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <sys/stat.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "async/delay.hpp"
#include "node/gather.hpp"
#include "platform/files.hpp"
#include "postgres/client/conninfo.hpp"

namespace repld {

namespace {

constexpr const char* record_name = "paused-poolers";  // in the state directory
constexpr std::size_t record_bytes_max = 1024 * 1024;
constexpr duration record_limit = std::chrono::seconds(2);
constexpr duration pooler_addresses_limit = std::chrono::seconds(3);
constexpr duration last_primary_limit = std::chrono::seconds(2);
constexpr duration turn_limit = std::chrono::seconds(1);
constexpr duration held_interval = std::chrono::milliseconds(10);  // clients wait
constexpr duration check_interval = std::chrono::seconds(1);
constexpr duration pooler_idle_interval = std::chrono::seconds(10);  // nobody waits
// PgBouncer logs every login. A session that stayed open would hold up its graceful shutdown.
constexpr duration probe_interval = std::chrono::seconds(10);
constexpr duration failed_probe_interval = std::chrono::seconds(3);
// After this time a switchover or a restart is over, or this node has heard of it.
constexpr duration held_at_most = std::chrono::minutes(1);
// A node that is cut off does not hear of the end, but its PgBouncer may reach the new primary.
constexpr duration hopeless_after = std::chrono::minutes(2);
// A switchover that is nearly over resumes them without an error for any client.
constexpr duration end_patience = std::chrono::seconds(1);
constexpr duration end_release_limit = std::chrono::seconds(1);

// Entries of one console may have commands of their own.
std::string route_of(const config::pooler_section& how) {
    return fmt::format("{}: {}", how.console, how.route_command);
}

activity routing_of(const pooler& which) {
    return {cause_id::pooler, fmt::format("route {} to the primary", which.name()),
            "Check poolers.console and poolers.route_command in repld.yaml, and the PgBouncer log.",
            true};
}

activity resuming_of(const pooler& which) {
    return {cause_id::pooler, fmt::format("resume {}", which.name()),
            "Its clients are waiting. Run RESUME for each paused database on its console.", true};
}

std::optional<primary_address> pooler_target_of(const member& node) {
    const auto where = postgres::conninfo::parse_foreign(node.conninfo);
    if (!where) return std::nullopt;
    return primary_address{where->get("hostaddr").value_or(where->get("host").value_or("")),
                           where->get("port").value_or("5432"), node.name};
}

std::vector<primary_address> other_targets(const cluster_state& state, const primary_address& to) {
    std::vector<primary_address> others;
    for (const member& each : state.members)
        if (auto address = pooler_target_of(each);
            address && each.role == node_role::data && *address != to)
            others.push_back(std::move(*address));
    return others;
}

task<std::vector<api::pooler_address>> ask_for_poolers(peer_service& peers, node_id id,
                                                       std::string name) {
    const api::client_facts_request request{.own_only = true};
    const auto reply = co_await peers.call(id, request, pooler_addresses_limit);
    if (reply) co_return reply->poolers;
    std::vector<api::pooler_address> unknown;
    if (const node_status* last = peers.status(id); last != nullptr && !last->poolers.empty())
        unknown.push_back({.node = std::move(name), .unusable = "its repld is unreachable"});
    co_return unknown;
}

}  // namespace

class pooler_keeper::turn {
public:
    explicit turn(bool& in_use) : in_use_(in_use) { in_use_ = true; }
    ~turn() { in_use_ = false; }
    turn(const turn&) = delete;
    turn& operator=(const turn&) = delete;

private:
    bool& in_use_;
};

pooler_keeper::pooler_keeper(const node_services& services)
    : cluster_(services.cluster),
      peers_(services.peers),
      events_(services.events),
      host_(services.host),
      server_(services.server) {
    for (const config::pooler_section& how : host_.config.poolers) poolers_.emplace_back(how);
    if (services.server) disk_ = std::make_unique<async::disk_worker>();
}

void pooler_keeper::add_commands(command_table& table) {
    table.add<api::prepare_poolers_request>(&pooler_keeper::prepare, this);
    table.add<api::pause_poolers_request>(&pooler_keeper::pause, this);
    table.add<api::resume_poolers_request>(&pooler_keeper::end_restart, this);
    table.add<api::client_facts_request>(&pooler_keeper::client_facts, this);
}

task<api::client_facts> pooler_keeper::client_facts(api::client_facts_request request) {
    const cluster_state& state = *cluster_.state();
    api::client_facts facts;
    facts.lease_ms = state.settings.lease_duration / std::chrono::milliseconds(1);
    facts.degrade_delay_ms = state.settings.degrade_delay / std::chrono::milliseconds(1);
    std::vector<task<std::vector<api::pooler_address>>> all;
    for (const member& m : state.members) {
        if (m.id == cluster_.id())
            all.push_back(find_pooler_addresses(host_.config.poolers, m.name));
        else if (!request.own_only && m.role == node_role::data)
            all.push_back(ask_for_poolers(peers_, m.id, m.name));
    }
    const auto found = co_await all_of(std::move(all));
    for (const auto& some : found)
        facts.poolers.insert(facts.poolers.end(), some.begin(), some.end());
    co_return facts;
}

api::no_fields pooler_keeper::end_restart() {
    announced_ = announced_ || (record_ && record_->operation == 0);
    cluster_.changes.notify();
    return {};
}

void pooler_keeper::add_jobs(scheduler& jobs) {
    for (std::size_t i = 0; i < poolers_.size(); ++i) {
        const auto answers = std::make_shared<bool>();
        jobs.add(
            {.name = fmt::format("pooler probe {}", i + 1),
             .runs_in = situation::any,
             .interval = [answers] { return *answers ? probe_interval : failed_probe_interval; },
             .run = std::bind_front(&pooler_keeper::probe, this, poolers_[i].how(), answers)});
    }
    const auto interval = [this] {
        if (record_ && !shut_) return held_interval;
        return poolers_.empty() ? job::never : check_interval;
    };
    jobs.add({.name = "pooler routing",
              .runs_in = situation::any,
              .interval = interval,
              .follows_changes = !poolers_.empty(),
              .prepare = [this] { return load(); },
              .run = [this] { return check_if_free(); }});
}

task<void> pooler_keeper::check_if_free() {
    if (!in_use_ && (record_ || !poolers_.empty())) co_await check();
}

task<void> pooler_keeper::probe(config::pooler_section how, std::shared_ptr<bool> answers) {
    const activity probing{cause_id::pooler,
                           fmt::format("connect to the console of {}", pooler_name(how)),
                           "While the pooler is down, its clients cannot connect. Run \"systemctl "
                           "start pgbouncer\" on that node, or correct "
                           "poolers.console in repld.yaml."};
    auto probed = co_await probe_pooler(how);
    // The message calls every server PostgreSQL; libpq's own words are in the detail.
    if (!probed && !probed.error().detail.empty())
        probed = error{probed.error().code, probed.error().detail};
    events_.health.report(probing, probed);
    *answers = probed.has_value();
}

task<void> pooler_keeper::end() {
    const auto resumed = [this] { return !record_; };
    const bool idle = co_await cluster_.changes.until(resumed, platform::boot_now() + end_patience);
    ending_ = true;  // also if nothing is paused: from now on nothing may be
    if (idle) co_return;
    failures_ = {};
    cluster_.changes.notify();
    static_cast<void>(
        co_await cluster_.changes.until(resumed, platform::boot_now() + end_release_limit));
}

task<bool> pooler_keeper::wait_for_turn() {
    const auto free = [this] { return !in_use_; };
    co_return co_await cluster_.changes.until(free, platform::boot_now() + turn_limit);
}

// Left by a daemon that ended between pause and resume.
task<void> pooler_keeper::load() {
    std::function<result<std::string>()> read = [file = host_.config.paths.state / record_name] {
        std::error_code failed;
        if (!std::filesystem::exists(file, failed) && !failed) return result<std::string>("");
        return platform::read_file(file, record_bytes_max);
    };
    const auto text = co_await disk_->run(std::move(read), record_limit);
    if (text && text->empty()) co_return;
    auto known = text ? decode_pooler_record(*text) : result<pooler_record>(text.error());
    if (!known) {
        events_.record({severity::error,
                        "pooler_not_resumed",
                        fmt::format("could not determine which poolers are still paused: {}",
                                    known.error().message),
                        {}});
        co_return;
    }
    record_ = std::move(*known);
    announced_ = true;
    until_ = platform::boot_now() + held_at_most;
}

// Removes the file when nothing is paused.
task<result<void>> pooler_keeper::write(pooler_record record) {
    std::function<result<void>()> work = [file = host_.config.paths.state / record_name,
                                          gone = record.held.empty(), text = encode(record)] {
        return gone ? platform::remove_file_durably(file)
                    : platform::write_file_durably(file, text, S_IRUSR | S_IWUSR);
    };
    co_return co_await disk_->run(std::move(work), record_limit);
}

// No session outlasts the last pause: PgBouncer may restart before the next one.
void pooler_keeper::keep(pooler_record now) {
    if (!now.held.empty()) {
        record_ = std::move(now);
        return;
    }
    record_.reset();
    shut_ = false;
    for (pooler& each : poolers_) each.close();
}

std::optional<primary_address> pooler_keeper::leader() const {
    const member* found = cluster_.find(cluster_.leader());
    return found != nullptr ? pooler_target_of(*found) : std::nullopt;
}

pooler* pooler_keeper::find(const std::string& console) {
    for (pooler& known : poolers_)
        if (known.how().console == console) return &known;
    return nullptr;
}

void pooler_keeper::fail(pooler_step step, const std::string& whose, const note& trouble) {
    const boot_time again =
        platform::boot_now() + (record_ ? check_interval : pooler_idle_interval);
    if (failures_.add(step, whose, trouble.text, again)) events_.record(trouble);
}

task<void> pooler_keeper::check() {
    const turn mine(in_use_);
    const auto switching = [this] {
        return cluster_.state() != nullptr && cluster_.state()->switchover;
    };
    if (switching()) {
        announced_ = true;
        switchover_ = cluster_.state()->switchover;
    }
    const auto leads = leader();
    if (!leads) co_await check_without_leader();
    if (leads && cluster_.state() != nullptr) {
        leaderless_check_at_ = platform::boot_now() + cluster_.state()->settings.lease_duration / 2;
        primary_missed_ = false;
    }
    if (leads && !switching()) {
        const bool writable = cluster_.view().writable;
        co_await route(*leads);
        if (writable) switchover_.reset();
    }
    if (!record_) co_return;
    std::vector<held_databases> over = to_release();
    if (!over.empty()) co_await release(std::move(over));
}

task<void> pooler_keeper::route(primary_address to) {
    const boot_time now = platform::boot_now();
    route_view seen;
    seen.writable = cluster_.view().writable;
    seen.waiting = record_.has_value();
    seen.late = now >= until_;
    seen.ending = ending_;
    // A primary that was stopped in order has closed its connections.
    const bool handed_over =
        switchover_ && switchover_->to == cluster_.leader() &&
        (switchover_->from == cluster_.id() || peers_.is_linked(switchover_->from));
    std::vector<pooler*> routed;
    routed.reserve(poolers_.size());
    std::vector<task<result<std::vector<postgres::pooled_database>>>> all;
    all.reserve(poolers_.size());
    for (pooler& each : poolers_) {
        seen.ready = each.is_ready() || (record_ && record_->names(each.how().console));
        if (!may_route(seen) || each.leads_to() == to) continue;
        if (!failures_.may_try(pooler_step::route, route_of(each.how()), now)) continue;
        routed.push_back(&each);
        all.push_back(each.route(to, other_targets(*cluster_.state(), to), events_.log));
    }
    if (all.empty()) co_return;
    const auto outcomes = co_await all_of(std::move(all));
    for (std::size_t i = 0; i < outcomes.size(); ++i) {
        const std::string its = route_of(routed[i]->how());
        events_.health.report(routing_of(*routed[i]), outcomes[i]);
        if (outcomes[i]) {
            failures_.end(pooler_step::route, its);
            // PgBouncer closes an obsolete connection only when its client releases it. With a
            // silent host that takes 15 minutes, and such connections soon fill the pool.
            std::string reason = "some were waiting for the former primary";
            if (!handed_over) co_await drop_stranded(*routed[i], *outcomes[i], std::move(reason));
            continue;
        }
        const error& why = outcomes[i].error();
        fail(pooler_step::route, its,
             {severity::error, "pooler_not_routed", why.message + ": " + why.detail, {}});
    }
}

// If unsure, the answer is yes.
task<bool> pooler_keeper::accepts_writes(node_id id) {
    if (id == cluster_.id()) co_return server_->last().core.state == server_state::primary;
    const auto session =
        co_await postgres::connection::open(host_.conninfo.upstream(id), last_primary_limit);
    if (!session)
        co_return session.error().code != errc::unreachable&& session.error().code !=
            errc::timed_out;
    const auto rows = co_await (*session)->query_simple(
        "SELECT 1 WHERE pg_catalog.pg_is_in_recovery()", last_primary_limit);
    co_return !rows || rows->empty();
}

// A node that is cut off does not hear of a new primary. Its poolers would keep their clients on a
// server that is fenced or out of reach, so they are sent away, and new ones get no login.
task<void> pooler_keeper::check_without_leader() {
    const boot_time now = platform::boot_now();
    if (!cluster_.is_member() || cluster_.durable().is_dissolved() || poolers_.empty() || ending_ ||
        now < leaderless_check_at_ || (record_ && !shut_))
        co_return;
    const duration lease = cluster_.state()->settings.lease_duration;
    const member* const last = cluster_.find(cluster_.state()->leader);
    // A daemon that has just started has to connect first.
    if (last == nullptr || now < host_.process.started + 2 * lease) co_return;
    const auto target = pooler_target_of(*last);
    const node_id id = last->id;
    leaderless_check_at_ = now + lease;
    const bool works = co_await accepts_writes(id);
    if (works && shut_) until_ = now - hopeless_after;  // resumes them
    // One slow login proves little, and repld may be stopped on a healthy primary for hours.
    const bool confirmed = std::exchange(primary_missed_, !works) || id == cluster_.id();
    if (works || !confirmed || !target || leader()) co_return;
    for (pooler& each : poolers_) {
        auto stranded = co_await each.databases_routed_to(*target);
        // Only once: libpq tries the next host after a login that times out, but not after an
        // error.
        std::erase_if(stranded, [](const postgres::pooled_database& one) { return one.paused; });
        std::string reason = "this node has lost contact with the primary";
        co_await drop_stranded(each, std::move(stranded), std::move(reason));
    }
    shut_ = record_.has_value();
    until_ = platform::boot_now() + held_at_most;
}

task<void> pooler_keeper::drop_stranded(pooler& which,
                                        std::vector<postgres::pooled_database> stranded,
                                        std::string reason) {
    pooler_record record = record_.value_or(pooler_record{});
    held_databases dropped{which.how().console, {}};
    for (const postgres::pooled_database& each : stranded)
        // The RESUME would end a pause that a person has made.
        if ((!each.paused || record.has(dropped.console, each.name)) &&
            std::ranges::count(dropped.names, each.name) == 0)
            dropped.names.push_back(each.name);
    if (dropped.names.empty()) co_return;
    // KILL pauses the database. If the disk fails, the record in memory still has it resumed.
    record.add(dropped);
    if (record != record_) {
        const auto written = co_await write(record);
        if (!written) events_.log.warning(to_string(written.error()));
    }
    if (!record_) until_ = platform::boot_now() + held_at_most;
    keep(std::move(record));
    announced_ = true;
    const auto done = co_await which.drop_clients(dropped.names);
    const std::string clients =
        fmt::format("the clients of {} in {}", fmt::join(dropped.names, ", "), which.name());
    if (done)
        events_.record({severity::warning,
                        "pooler_clients_dropped",
                        fmt::format("disconnected {}: {}", clients, reason),
                        {}});
    else
        events_.record({severity::error,
                        "pooler_not_routed",
                        fmt::format("could not disconnect {}: {}", clients, done.error().message),
                        {}});
}

std::vector<held_databases> pooler_keeper::to_release() {
    const boot_time now = platform::boot_now();
    const auto leads = leader();
    release_view seen;
    seen.writable = cluster_.view().writable;
    seen.switching = cluster_.state() != nullptr && cluster_.state()->switchover;
    seen.told = announced_;
    seen.late = now >= until_;
    seen.hopeless = now >= until_ + hopeless_after;
    seen.ending = ending_;
    std::vector<held_databases> over;
    for (const held_databases& each : record_->held) {
        seen.routed = std::all_of(poolers_.begin(), poolers_.end(), [&](const pooler& p) {
            return p.how().console != each.console || p.leads_to() == leads;
        });
        if (may_release(seen) && failures_.may_try(pooler_step::resume, each.console, now))
            over.push_back(each);
    }
    return over;
}

task<void> pooler_keeper::release(std::vector<held_databases> over) {
    std::vector<pooler> strangers;  // taken out of repld.yaml meanwhile
    strangers.reserve(over.size());
    std::vector<pooler*> whose;
    whose.reserve(over.size());
    std::vector<task<result<void>>> all;
    all.reserve(over.size());
    for (const held_databases& each : over) {
        pooler* found = find(each.console);
        if (found == nullptr) {
            config::pooler_section unknown;
            unknown.console = each.console;
            found = &strangers.emplace_back(std::move(unknown));
        }
        whose.push_back(found);
        all.push_back(found->resume(each.names));
    }
    const auto outcomes = co_await all_of(std::move(all));
    pooler_record left = *record_;
    for (std::size_t i = 0; i < outcomes.size(); ++i) {
        const std::string& console = over[i].console;
        events_.health.report(resuming_of(*whose[i]), outcomes[i]);
        if (!outcomes[i]) {
            fail(pooler_step::resume, console,
                 {severity::error,
                  "pooler_not_resumed",
                  fmt::format("could not resume {}, will retry: {}", whose[i]->name(),
                              outcomes[i].error().message),
                  {}});
            continue;
        }
        failures_.end(pooler_step::resume, console);
        std::erase_if(left.held, [&](const held_databases& h) { return h.console == console; });
    }
    if (left.held.empty())
        events_.record({severity::info, "poolers_resumed", "resumed the poolers", {}});
    const auto written = co_await write(left);
    if (!written) events_.log.warning(to_string(written.error()));
    keep(std::move(left));
    cluster_.changes.notify();
}

task<result<api::poolers_prepared>> pooler_keeper::prepare(api::prepare_poolers_request request) {
    api::poolers_prepared outcome;
    if (poolers_.empty()) co_return outcome;
    if (ending_) co_return error{errc::refused, "its repld is shutting down"};
    if (!co_await wait_for_turn())
        co_return error{errc::timed_out, "its poolers are busy with an earlier request"};
    const turn mine(in_use_);
    const pooler_record before = record_.value_or(pooler_record{});
    std::vector<task<result<held_databases>>> all;
    for (pooler& each : poolers_) all.push_back(each.prepare(before));
    const auto found = co_await all_of(std::move(all));
    pooler_record now{request.operation, {}};
    for (std::size_t i = 0; i < found.size(); ++i) {
        if (found[i] && !found[i]->names.empty()) now.add(*found[i]);
        if (found[i]) continue;
        const std::string why =
            fmt::format("{} is not responding: {}", poolers_[i].name(), found[i].error().message);
        events_.record({severity::warning, "pooler_not_paused", why, {}});
        if (aborts_unpaused(poolers_[i].how(), found[i].error())) outcome.aborts = why;
    }
    outcome.count = now.held.size();
    // Still paused from before: their console does not answer, or repld.yaml names them no more.
    for (const held_databases& h : before.held) now.add(h);
    const auto written = co_await write(now);
    if (!written) {
        keep(before);
        co_return written.error();
    }
    keep(std::move(now));
    announced_ =
        request.operation != 0 && cluster_.state() != nullptr && cluster_.state()->switchover;
    until_ = platform::boot_now() + held_at_most;
    failures_ = {};
    co_return outcome;
}

task<api::poolers_paused> pooler_keeper::pause() {
    api::poolers_paused outcome;
    if (!co_await wait_for_turn()) {
        outcome.given_up = "its poolers are busy with an earlier request";
        co_return outcome;
    }
    if (ending_) {
        outcome.given_up = "its repld is shutting down";
        co_return outcome;
    }
    const turn mine(in_use_);
    std::vector<task<result<void>>> all;
    for (pooler& each : poolers_) all.push_back(each.pause());
    const auto done = co_await all_of(std::move(all));
    std::vector<std::string> reasons;
    for (std::size_t i = 0; i < done.size(); ++i) {
        if (done[i]) {
            ++outcome.paused;
            continue;
        }
        reasons.push_back(done[i].error().message);
        outcome.aborts = outcome.aborts || poolers_[i].how().aborts_when_busy;
    }
    outcome.given_up = fmt::to_string(fmt::join(reasons, "; "));
    co_return outcome;
}

}  // namespace repld
