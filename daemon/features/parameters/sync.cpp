#include "features/parameters/sync.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "api/names.hpp"
#include "features/parameters/diff.hpp"
#include "features/parameters/node_configuration.hpp"
#include "features/parameters/parameter_step.hpp"
#include "features/parameters/sync_plan.hpp"
#include "logging/redact.hpp"
#include "node/commands/table.hpp"
#include "node/gather.hpp"
#include "postgres/client/connection.hpp"
#include "server/inspect/reach.hpp"

namespace repld {

namespace {

using sync_reply = api::reply<api::sync_response>;
using logins_reply = api::reply<api::logins_response>;
using planned_action = api::sync_change::action;
using sync_step = api::parameter_step_request::step;

constexpr duration sync_step_limit = std::chrono::seconds(10);

// With such a line PostgreSQL ignores the file at a reload, and does not start.
constexpr const char* hba_errors_sql = R"(
SELECT coalesce(string_agg(format('line %s: %s', line_number, error), '; '), '')
FROM pg_catalog.pg_hba_file_rules() WHERE type IS NULL)";

task<logins_reply> test_logins(node_services node, api::logins_request request) {
    api::logins_response tested;
    if (node.server == nullptr) co_return tested;
    tested.probes[api::probe::sql] =
        co_await probe_upstream(node.host, node.cluster, request.to, sql_kind::query);
    tested.probes[api::probe::replication] =
        co_await probe_upstream(node.host, node.cluster, request.to);
    co_return tested;
}

class node_sync {
public:
    node_sync(const node_services& node, const member& source, const request_context& call)
        : node_(node),
          server_(node.server->instance()),
          call_(call),
          source_id_(source.id),
          response_{node.host.config.node.name, source.name} {}

    task<sync_reply> run(const api::sync_request& request) {
        if (const auto planned = co_await plan(); !planned) co_return planned.error();
        response_.dry_run = request.dry_run;
        if (request.dry_run) {
            for (api::sync_change& change : response_.changes)
                if (change.kind == "parameter") co_await check_parameter(change);
            co_return finish();
        }
        if (!response_.removals.empty() && response_.removals != request.removals)
            co_return error{errc::refused, "the rules have changed since they were shown",
                            "Nothing was changed.", "Run the command again."};
        if (response_.changes.empty()) co_return finish();
        const auto before = co_await test_all_logins();
        auto done = co_await apply_parameters();
        if (done) done = co_await apply_files();
        if (done) done = co_await verify_logins(before);
        if (!done) co_return co_await undo(done.error());
        if (!response_.removals.empty()) co_await mark_remaining_rules();
        if (!entries_.empty() || !replaced_.empty())
            node_.events.record({severity::notice, "node_synced",
                                 fmt::format(R"({} copied the configuration of "{}" to "{}")",
                                             call_.by, response_.source, response_.node)});
        for (const auto& [file, saved] : replaced_)
            if (!saved.empty())
                notices_.push_back(
                    fmt::format(R"(the previous file is saved as "{}")", saved.string()));
        co_return finish();
    }

private:
    using login_results = std::map<std::string, api::probe_result>;  // by description

    [[nodiscard]] error source_failure(const api::reply_base& reply, const error& why) const {
        return {errc::refused, fmt::format(R"(could not read the configuration of "{}": {})",
                                           response_.source, why_unavailable(reply, why))};
    }

    task<result<sync_plan>> compare_with_source() {
        auto configuration = co_await collect_configuration(node_, false, sync_step_limit);
        if (!configuration) co_return configuration.error();
        for (const api::node_configuration* side : {&source_.configuration, &*configuration})
            if (!side->settings_error.empty())
                co_return error{
                    errc::configuration,
                    fmt::format(R"(PostgreSQL on "{}" cannot parse {})",
                                side == &*configuration ? response_.node : response_.source,
                                side->settings_error)};
        const auto paths = co_await find_config_paths(server_);
        if (!paths) co_return paths.error();
        auto files =
            co_await server_.read_disk(async::job(read_config_files, *paths), config_file_limit);
        if (!files) co_return files.error();
        files->data_directory = server_.settings().data_directory.string();
        sync_side own{std::move(*configuration), std::move(*files)};
        co_return co_await node_.host.disk.run(
            async::job(plan_sync, source_, std::move(own), *paths,
                       node_.host.conninfo.remote_role()),
            sync_step_limit);
    }

    task<result<void>> plan() {
        const auto source =
            co_await node_.peers.call(source_id_, api::configuration_request{}, sync_step_limit);
        if (!source) co_return source_failure(source, source.error());
        if (!source->hba_error.empty())
            co_return error{errc::refused, fmt::format(R"({} of pg_hba.conf on "{}" is invalid)",
                                                       source->hba_error, response_.source)};
        const auto sent =
            co_await node_.peers.call(source_id_, api::config_files_request{}, sync_step_limit);
        if (!sent) co_return source_failure(sent, sent.error());
        auto files = import_config_files(*sent);
        if (!files) co_return files.error();
        source_ = {*source, std::move(*files)};
        auto planned = co_await compare_with_source();
        if (!planned)
            co_return error{errc::refused, planned.error().message, planned.error().detail};
        const auto writable = co_await server_.on_disk(
            async::job(check_replaceable, planned->files), config_file_limit);
        if (!writable) co_return writable;
        response_.changes = std::move(planned->changes);
        files_ = std::move(planned->files);
        std::string removed;
        for (const api::sync_change& change : response_.changes)
            if (change.what == planned_action::remove) removed += change.name + "\n";
        if (!removed.empty())
            response_.removals = fmt::format("{:x}", std::hash<std::string>()(removed));
        co_return result<void>{};
    }

    // An include_dir may have files that only this node has.
    task<void> mark_remaining_rules() {
        const auto left = co_await compare_with_source();
        if (!left) co_return;
        std::set<std::string> names;
        for (const api::sync_change& change : left->changes)
            if (change.what == planned_action::remove) names.insert(change.name);
        for (api::sync_change& change : response_.changes)
            if (names.contains(change.name))
                change.problem = "it is in an included file that only this node has";
    }

    task<api::reply<api::parameter_step_response>> step(sync_step what, std::string name,
                                                        std::optional<std::string> value) {
        return run_parameter_step(node_, {what, std::move(name), std::move(value), call_.by});
    }

    // Marks a change that is refused. Returns the present entry of postgresql.auto.conf.
    task<std::optional<std::string>> check_parameter(api::sync_change& change) {
        const auto is_skipped_archiver = [](const api::sync_change& c) {
            return c.what == planned_action::skip &&
                   (c.name == "archive_command" || c.name == "archive_library");
        };
        if (change.name == "archive_mode" && change.source_value != "off" &&
            std::ranges::any_of(response_.changes, is_skipped_archiver)) {
            change.what = planned_action::skip;
            change.problem = "without the command to archive it, WAL would fill the disk";
            co_return std::nullopt;
        }
        call_.report("check", fmt::format("checking {}", change.name));
        const auto checked = co_await step(sync_step::check, change.name, change.source_value);
        change.what = checked ? planned_action::change : planned_action::skip;
        change.problem = checked ? "" : checked.error().message;
        change.hint = checked ? "" : checked.error().hint;
        co_return checked ? checked->entry : std::nullopt;
    }

    task<result<void>> apply_parameter(api::sync_change& change) {
        auto entry = co_await check_parameter(change);
        if (change.what == planned_action::skip) co_return result<void>{};
        entries_.emplace_back(change.name, std::move(entry));
        auto done = co_await step(sync_step::apply, change.name, change.source_value);
        if (done) done = co_await step(sync_step::verify, change.name, change.source_value);
        if (!done) co_return done.error();
        change.problem = done->problem;
        change.needs_restart = done->state.needs_restart;
        co_return result<void>{};
    }

    // A value may be valid only beside one that comes later, so the refused get a second try.
    task<result<void>> apply_parameters() {
        for (const planned_action turn : {planned_action::change, planned_action::skip})
            for (api::sync_change& change : response_.changes) {
                if (change.kind != "parameter" || change.what != turn) continue;
                if (auto done = co_await apply_parameter(change); !done) co_return done;
            }
        co_return result<void>{};
    }

    task<result<void>> apply_files() {
        if (files_.empty()) co_return result<void>{};
        call_.report("apply", "replacing the authentication files");
        auto replaced = co_await server_.read_disk(
            async::job(replace_files, files_, private_file_mode), config_file_limit);
        // After a timeout the work goes on.
        files_unknown_ = !replaced && (replaced.error().code == errc::timed_out ||
                                       replaced.error().code == errc::needs_person);
        if (!replaced) co_return replaced.error();
        replaced_ = std::move(*replaced);
        const auto errors = co_await server_.query_value(hba_errors_sql, sync_step_limit);
        if (!errors) co_return errors.error();
        if (!errors->empty())
            co_return error{errc::configuration, "the new pg_hba.conf is not valid on this node",
                            *errors + ".", "Fix it on the source, or add what it refers to here."};
        co_return co_await server_.reload(sync_step_limit);
    }

    task<login_results> test_all_logins() {
        call_.report("logins", "testing the logins from every data node");
        const api::logins_request request{node_.cluster.id()};
        std::vector<std::string> names;
        std::vector<task<logins_reply>> calls;
        for (const member& m : node_.cluster.state()->members) {
            if (m.role != node_role::data) continue;
            names.push_back(m.name);
            calls.push_back(m.id == request.to ? test_logins(node_, request)
                                               : node_.peers.call(m.id, request, sync_step_limit));
        }
        const auto replies = co_await all_of(std::move(calls));
        login_results results;
        untested_.clear();
        for (std::size_t i = 0; i < names.size(); ++i) {
            if (!replies[i]) {
                untested_.push_back(fmt::format(R"(the logins from "{}" were not tested: {})",
                                                names[i],
                                                why_unavailable(replies[i], replies[i].error())));
                continue;
            }
            for (const auto& [kind, probe] : replies[i]->probes)
                results[fmt::format(R"(the {} login from "{}")", kind, names[i])] = probe;
        }
        const auto local =
            co_await postgres::connection::open(node_.host.conninfo.own_session(), probe_limit);
        results["repld's local login"] = {local.has_value(), local ? "" : local.error().detail};
        co_return results;
    }

    task<result<void>> verify_logins(const login_results& before) {
        const login_results after = co_await test_all_logins();
        notices_ = untested_;
        for (const auto& [login, probe] : after) {
            if (probe.ok) continue;
            if (before.contains(login) && !before.at(login).ok) {
                notices_.push_back(fmt::format("{} still fails: {}", login, probe.failure));
                continue;
            }
            co_return error{
                errc::configuration, fmt::format("{} failed with the new configuration", login),
                probe.failure,
                fmt::format(R"(Allow it in pg_hba.conf on "{}", and repeat the command.)",
                            response_.source)};
        }
        co_return result<void>{};
    }

    // The files come first, since a parameter needs a login.
    task<error> undo(error why) {
        call_.report("undo", "restoring the previous configuration");
        std::vector<std::string> left;
        if (files_unknown_) left.emplace_back("pg_hba.conf and pg_ident.conf");
        if (!replaced_.empty()) {
            auto done =
                co_await server_.on_disk(async::job(restore_files, replaced_), config_file_limit);
            if (done) done = co_await server_.reload(sync_step_limit);
            if (!done) left.push_back(fmt::format("pg_hba.conf ({})", done.error().message));
        }
        std::ranges::reverse(entries_);
        for (const auto& [name, entry] : entries_) {
            const auto undone = co_await step(sync_step::apply, name, entry);
            if (!undone) left.push_back(name);
        }
        why.code = left.empty() ? errc::failed_undone : errc::needs_person;
        why.detail += why.detail.empty() ? "" : " ";
        why.detail += left.empty()
                          ? "The previous configuration was restored."
                          : fmt::format("Could not restore {}; saved files are named *.repld-old*.",
                                        fmt::join(left, ", "));
        co_return why;
    }

    sync_reply finish() {
        for (api::sync_change& change : response_.changes) {
            change.node_value = logging::redact(change.node_value);
            change.source_value = logging::redact(change.source_value);
        }
        const bool incomplete = std::ranges::any_of(
            response_.changes, [](const api::sync_change& c) { return !c.problem.empty(); });
        return {std::move(response_), std::move(notices_), incomplete ? api::exit_problems : 0};
    }

    const node_services& node_;
    postgres::local_server& server_;
    const request_context& call_;
    node_id source_id_;
    sync_side source_;
    api::sync_response response_;
    file_texts files_;
    replaced_files replaced_;
    bool files_unknown_ = false;
    // Of postgresql.auto.conf before the change.
    std::vector<std::pair<std::string, std::optional<std::string>>> entries_;
    std::vector<std::string> untested_;
    std::vector<std::string> notices_;
};

result<member> choose_sync_source(const node_services& node, const std::string& from) {
    const cluster_state& state = *node.cluster.state();
    const member* const source =
        from.empty() ? state.find(node.cluster.leader()) : member_called(state, from);
    if (source == nullptr && !from.empty()) return no_such_member(state, from);
    const char* const hint = "Name another data node with --from.";
    if (source == nullptr)
        return error{errc::refused, "there is no primary to copy from", {}, hint};
    if (source->id == node.cluster.id())
        return error{errc::refused,
                     from.empty() ? "this node is the primary" : "a node cannot copy from itself",
                     {},
                     hint};
    if (source->role != node_role::data)
        return error{errc::refused, fmt::format(R"("{}" is a witness)", source->name), {}, hint};
    return *source;
}

// Two at once would save each other's files as the originals.
task<sync_reply> run_sync(const node_services& node, std::weak_ptr<node_sync>& running,
                          api::sync_request request, const request_context& call) {
    if (node.server == nullptr)
        co_return error{errc::refused, "a witness has no PostgreSQL server"};
    if (!running.expired() || node.cluster.state()->switchover || node.host.upgrading() ||
        !node.server->doing().empty())
        co_return error{errc::refused,
                        "repld is working on this node's PostgreSQL server",
                        {},
                        "Try again when it has finished."};
    const auto source = choose_sync_source(node, request.from);
    if (!source) co_return source.error();
    const auto sync = std::make_shared<node_sync>(node, *source, call);
    running = sync;
    co_return co_await sync->run(request);
}

task<result<api::config_files>> answer_config_files(const node_services& node,
                                                    api::config_files_request,
                                                    const request_context& call) {
    if (node.server == nullptr || !may_see_secrets(node.cluster, call))
        co_return error{errc::refused, "only data nodes exchange their configurations"};
    auto files = co_await export_config_files(node.server->instance());
    if (!files) co_return error{errc::configuration, files.error().message};
    co_return files;
}

}  // namespace

void add_sync_commands(command_table& table, const node_services& node) {
    table.add<api::sync_request>(run_sync, node, std::weak_ptr<node_sync>());
    table.add<api::config_files_request>(answer_config_files, node);
    table.add<api::logins_request>(test_logins, node);
}

}  // namespace repld
