#include "features/parameters/sync.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "api/names.hpp"
#include "features/parameters/auth_install.hpp"
#include "features/parameters/diff.hpp"
#include "features/parameters/hba_command.hpp"
#include "features/parameters/login_tests.hpp"
#include "features/parameters/parameter_step.hpp"
#include "features/parameters/sync_sides.hpp"
#include "logging/redact.hpp"
#include "node/commands/table.hpp"

namespace repld {

namespace {

using sync_reply = api::reply<api::sync_response>;
using planned_action = api::sync_change::action;
using sync_step = api::parameter_step_request::step;

constexpr duration sync_step_limit = std::chrono::seconds(10);

class node_sync {
public:
    node_sync(const node_services& node, const member& source, const request_context& call)
        : node_(node),
          server_(node.server->instance()),
          call_(call),
          source_id_(source.id),
          response_{node.host.config.node.name, source.name},
          install_(server_) {}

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
        call_.report("logins", "testing the logins from every data node");
        const login_tests before = co_await test_all_logins(node_);
        auto done = co_await apply_parameters();
        if (done) done = co_await apply_files();
        if (done) done = co_await retest_logins(before);
        if (!done) co_return co_await undo(done.error());
        if (!response_.removals.empty())
            if (const auto left = co_await compare_with_source())
                mark_remaining_rules(response_.changes, *left);
        if (!entries_.empty() || !install_.replaced().empty())
            node_.events.record({severity::notice, "node_synced",
                                 fmt::format(R"({} copied the configuration of "{}" to "{}")",
                                             call_.by, response_.source, response_.node)});
        for (const auto& [file, saved] : install_.replaced())
            if (!saved.empty())
                notices_.push_back(
                    fmt::format(R"(the previous file is saved as "{}")", saved.string()));
        co_return finish();
    }

private:
    task<result<sync_plan>> compare_with_source() {
        auto own = co_await read_own_side(node_);
        if (!own) co_return own.error();
        for (const sync_side* side : {&source_, &own->side})
            if (!side->configuration.settings_error.empty())
                co_return error{errc::configuration,
                                fmt::format(R"(PostgreSQL on "{}" cannot parse {})",
                                            side == &source_ ? response_.source : response_.node,
                                            side->configuration.settings_error)};
        co_return co_await node_.host.disk.run(
            async::job(plan_sync, source_, std::move(own->side), own->paths,
                       node_.host.conninfo.remote_role()),
            sync_step_limit);
    }

    task<result<void>> plan() {
        auto source = co_await fetch_side(node_, source_id_);
        if (!source) co_return source.error();
        source_ = std::move(*source);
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
        co_return co_await install_.apply(files_);
    }

    task<result<void>> retest_logins(const login_tests& before) {
        call_.report("logins", "testing the logins from every data node");
        auto notices = co_await verify_logins(node_, before, response_.source);
        if (!notices) co_return notices.error();
        notices_ = std::move(*notices);
        co_return result<void>{};
    }

    // The files come first, since a parameter needs a login.
    task<error> undo(error why) {
        call_.report("undo", "restoring the previous configuration");
        std::vector<std::string> left = co_await install_.undo();
        std::ranges::reverse(entries_);
        for (const auto& [name, entry] : entries_) {
            const auto undone = co_await step(sync_step::apply, name, entry);
            if (!undone) left.push_back(name);
        }
        co_return after_undo(std::move(why), left);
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
    auth_install install_;
    // Of postgresql.auto.conf before the change.
    std::vector<std::pair<std::string, std::optional<std::string>>> entries_;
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

task<sync_reply> run_sync(const node_services& node, const std::shared_ptr<files_lock>& lock,
                          api::sync_request request, const request_context& call) {
    if (node.server == nullptr)
        co_return error{errc::refused, "a witness has no PostgreSQL server"};
    const std::shared_ptr<void> held = lock->take(node);
    if (!held)
        co_return error{errc::refused,
                        "repld is working on this node's PostgreSQL server",
                        {},
                        "Try again when it has finished."};
    const auto source = choose_sync_source(node, request.from);
    if (!source) co_return source.error();
    node_sync sync(node, *source, call);
    co_return co_await sync.run(request);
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
    const auto lock = std::make_shared<files_lock>();
    table.add<api::sync_request>(run_sync, node, lock);
    add_hba_commands(table, node, lock);
    table.add<api::config_files_request>(answer_config_files, node);
    table.add<api::logins_request>(test_logins, node);
}

}  // namespace repld
