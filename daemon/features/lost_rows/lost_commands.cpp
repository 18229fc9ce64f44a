#include "features/lost_rows/lost_commands.hpp"

#include <spdlog/fmt/fmt.h>

#include "async/delay.hpp"
#include "features/lost_rows/extraction.hpp"
#include "features/lost_rows/report_store.hpp"
#include "features/lost_rows/table_reader.hpp"
#include "features/lost_rows/tails.hpp"
#include "node/damage_record.hpp"
#include "node/gather.hpp"
#include "policy/losses.hpp"
#include "postgres/server/server_files.hpp"

namespace repld::lost {
namespace {

constexpr duration expiry_interval = std::chrono::minutes(1);
// DROP DATABASE waits five seconds for other sessions to end.
constexpr duration reader_idle_limit = std::chrono::seconds(3);

std::optional<error> check_access(const node_services& s, const request_context& context) {
    const member* const caller = s.cluster.find(context.from);
    const bool from_witness =
        context.from != 0 && (caller == nullptr || caller->role != node_role::data);
    if (s.server != nullptr && !from_witness) return std::nullopt;
    return error{errc::refused, "lost rows are not available on a witness",
                 "They are user data, which a witness never receives.",
                 "Run \"replctl cluster lost\" on a data node."};
}

task<result<std::vector<std::string>>> own_reports(const node_services& s) {
    const auto directory = report_directory(s.host.config.paths.state);
    std::set<std::string> kept;
    const auto all = co_await s.host.disk.run(
        async::job(expire_reports, directory, duration::max(), kept), postgres::file_limit);
    if (!all || all->empty() || !s.events.damage.is_loaded()) co_return all;
    co_await record_old_reports(s, *all);
    // A rejoin may not have recorded its report yet.
    if (s.cluster.state() == nullptr || s.server->busy()) co_return all;
    for (const std::string& id : *all)
        if (must_keep_rows(s.events.damage.entries(), id)) kept.insert(id);
    const duration retention = s.cluster.state()->settings.lost_rows_retention;
    co_return co_await s.host.disk.run(async::job(expire_reports, directory, retention, kept),
                                       postgres::file_limit);
}

void add_verdicts(const damage_list& record, api::lost_list_response& list) {
    for (const api::report_location& report : list.reports)
        if (auto verdict = verdict_on(record, report.id)) list.verdicts.push_back(*verdict);
    for (const api::damage_entry& each : open_losses(record))
        list.open.push_back(describe_loss(record, each));
}

task<api::lost_list_response> list_of_peer(node_services s, node_id peer) {
    const api::lost_list_request wanted;
    auto answer = co_await s.peers.call(peer, wanted);
    if (answer) co_return std::move(*answer);
    api::lost_list_response none;
    none.warnings.push_back(fmt::format(
        "node {} did not list its lost rows, so the list may be incomplete until it returns: {}",
        s.cluster.quoted_name(peer), answer.error().message));
    co_return none;
}

// A node reports only when it rejoins.
std::optional<std::string> pending_rejoin(const node_services& s) {
    const server_observation& seen = s.server->last().core;
    const bool follows = seen.state == server_state::standby &&
                         (!seen.position || locate(*s.cluster.state(), *seen.position).is ==
                                                lineage::relation::on_branch);
    if (follows || s.cluster.leads()) return std::nullopt;
    return fmt::format("node {} has not rejoined, so rows that only it has may not be listed yet",
                       s.cluster.quoted_name(s.cluster.id()));
}

task<result<api::lost_list_response>> list_reports(node_services s, api::lost_list_request,
                                                   request_context context) {
    if (auto refusal = check_access(s, context)) co_return std::move(*refusal);
    api::lost_list_response list;
    list.system_identifier = s.cluster.state()->data_identifier();
    list.role = s.host.conninfo.remote_role();
    if (auto warning = pending_rejoin(s)) list.warnings.push_back(std::move(*warning));
    if (context.from == 0 && !s.cluster.state()->settings.lost_rows)
        list.warnings.emplace_back("lost_rows is off, so no rows are saved before a rejoin");
    std::vector<task<api::lost_list_response>> calls;
    for (const member& m : s.cluster.state()->members)
        if (context.from == 0 && m.role == node_role::data && m.id != s.cluster.id())
            calls.push_back(list_of_peer(s, m.id));
    const auto own = co_await own_reports(s);
    if (!own) co_return own.error();
    for (const std::string& id : *own) list.reports.push_back({s.cluster.id(), id});
    const auto others = co_await all_of(std::move(calls));
    for (const api::lost_list_response& other : others) {
        list.reports.insert(list.reports.end(), other.reports.begin(), other.reports.end());
        list.warnings.insert(list.warnings.end(), other.warnings.begin(), other.warnings.end());
    }
    add_verdicts(s.events.damage.entries(), list);
    co_return list;
}

// Relays only the operator's requests, never a peer's: the serving node must see who asks.
task<api::reply_to<api::lost_file_request>> serve_file(node_services s,
                                                       api::lost_file_request wanted,
                                                       request_context context) {
    if (auto refusal = check_access(s, context)) co_return std::move(*refusal);
    if (context.from == 0 && wanted.report.node != s.cluster.id())
        co_return co_await s.peers.call(wanted.report.node, wanted);
    co_return co_await s.host.disk.run(
        async::job(read_report_file, report_directory(s.host.config.paths.state), wanted),
        postgres::file_limit);
}

// A rejoin or a script takes many requests, so each caller's session stays open for a moment.
class reader_pool : public std::enable_shared_from_this<reader_pool> {
public:
    using loan = std::shared_ptr<table_reader>;

    result<loan> lend(const node_services& s, const request_context& context,
                      const api::command_spec& command) {
        if (auto refusal = check_access(s, context)) return std::move(*refusal);
        if (!s.cluster.leads())
            return error{errc::unreachable, fmt::format("node {} is not the primary",
                                                        s.cluster.quoted_name(s.cluster.id()))};
        // Fails before the caller gives up, so that it learns why.
        const boot_time deadline = platform::boot_now() + command.limit - std::chrono::seconds(1);
        if (loan reader = std::move(idle_[context.from].reader)) {
            reader->set_deadline(deadline);
            reader->forget_other_databases();
            return reader;
        }
        auto login = postgres::conninfo::parse(s.host.conninfo.own_session());
        if (!login) return login.error();
        return std::make_shared<table_reader>(std::move(*login), metadata_database(s.host),
                                              deadline);
    }

    void give_back(const node_services& s, node_id caller, loan reader) {
        idle_[caller] = {std::move(reader), ++returns_};
        async::spawn(s.host.loop.get_executor(), close_later(weak_from_this(), caller, returns_));
    }

private:
    struct idle_reader {
        loan reader{};
        std::uint64_t number = 0;
    };

    static task<void> close_later(std::weak_ptr<reader_pool> owner, node_id caller,
                                  std::uint64_t number) {
        co_await async::delay(reader_idle_limit);
        if (const auto pool = owner.lock(); pool && pool->idle_[caller].number == number)
            pool->idle_.erase(caller);
    }

    std::map<node_id, idle_reader> idle_;
    std::uint64_t returns_ = 0;
};
using shared_readers = std::shared_ptr<reader_pool>;

task<api::reply_to<api::present_rows_request>> serve_present_rows(node_services s,
                                                                  shared_readers readers,
                                                                  api::present_rows_request wanted,
                                                                  request_context context) {
    if (auto refusal = check_access(s, context)) co_return std::move(*refusal);
    if (context.from == 0 && !s.cluster.leads() && s.cluster.leader() != 0)
        co_return co_await s.peers.call(s.cluster.leader(), wanted);
    const auto reader = readers->lend(s, context, api::present_rows_request::command);
    if (!reader) co_return reader.error();
    auto found = co_await (*reader)->find_present(wanted);
    readers->give_back(s, context.from, *reader);
    co_return found;
}

task<result<api::lost_lookup_response>> serve_lookup(node_services s, shared_readers readers,
                                                     api::lost_lookup_request wanted,
                                                     request_context context) {
    const auto reader = readers->lend(s, context, api::lost_lookup_request::command);
    if (!reader) co_return reader.error();
    auto relations = co_await (*reader)->identify(std::move(wanted.relations));
    if (!relations) co_return relations.error();
    auto prepared = co_await (*reader)->outcomes(std::move(wanted.prepared));
    if (!prepared) co_return prepared.error();
    readers->give_back(s, context.from, *reader);
    co_return api::lost_lookup_response{std::move(*relations), std::move(*prepared)};
}

// A standby that has confirmed WAL from this primary has not diverged from it.
bool may_be_rejoining(const node_services& s, node_id peer) {
    if (peer == 0 || peer == s.cluster.id()) return false;
    for (const standby_seen& standby : s.server->last().core.standbys)
        if (standby.id == peer && standby.flushed.valid()) return false;
    return true;
}

task<result<api::row_versions_response>> serve_versions(node_services s, shared_readers readers,
                                                        api::row_versions_request wanted,
                                                        request_context context) {
    const auto reader = readers->lend(s, context, api::row_versions_request::command);
    if (!reader) co_return reader.error();
    if (!may_be_rejoining(s, context.from))
        co_return error{errc::refused, "row versions are sent only to a node that is rejoining"};
    auto found = co_await (*reader)->read_versions(wanted);
    readers->give_back(s, context.from, *reader);
    co_return found;
}

task<void> expire_once(node_services s) {
    if (s.cluster.state() != nullptr) static_cast<void>(co_await own_reports(s));
}

}  // namespace

void add_lost_commands(command_table& table, const node_services& services) {
    table.add<api::lost_list_request>(list_reports, services);
    table.add<api::lost_file_request>(serve_file, services);
    const auto readers = std::make_shared<reader_pool>();
    table.add<api::present_rows_request>(serve_present_rows, services, readers);
    table.add<api::lost_lookup_request>(serve_lookup, services, readers);
    table.add<api::row_versions_request>(serve_versions, services, readers);
}

void add_expiry_job(scheduler& jobs, const node_services& services) {
    jobs.add({.name = "lost rows expiry",
              .runs_in = situation::any,
              .interval = every(expiry_interval),
              .runs_at_start = false,
              .run = std::bind_front(expire_once, services)});
}

}  // namespace repld::lost
