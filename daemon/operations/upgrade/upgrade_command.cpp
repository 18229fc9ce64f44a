#include "operations/upgrade/upgrade_command.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "node/commands/table.hpp"
#include "node/gather.hpp"
#include "operations/refusal.hpp"
#include "operations/upgrade/major_upgrade.hpp"
#include "operations/upgrade/old_data.hpp"
#include "operations/upgrade/upgrade_facts.hpp"
#include "operations/upgrade/upgrade_trial.hpp"
#include "platform/boottime.hpp"

namespace repld {

namespace {

using facts_reply = api::reply<api::upgrade_host_facts>;
using upgrade_reply = api::reply<api::upgrade_response>;

constexpr duration member_facts_limit = std::chrono::seconds(30);
constexpr duration member_rehearsal_limit = std::chrono::minutes(2);
constexpr duration upgrade_report_interval = std::chrono::seconds(1);

struct upgrade_parts {
    const upgrade_context& node;
    major_upgrade& upgrades;
    upgrade_trials& trials;
};

task<facts_reply> own_upgrade_facts(upgrade_parts parts, api::upgrade_facts_request request) {
    if (parts.node.server == nullptr) co_return api::upgrade_host_facts();
    if (request.rehearse) co_return co_await parts.trials.rehearse(request.target);
    co_return co_await collect_upgrade_facts(parts.node, std::move(request));
}

task<facts_reply> handle_upgrade_facts(upgrade_parts parts, api::upgrade_facts_request request,
                                       request_context context) {
    const bool from_leader = co_await parts.node.cluster.is_leader(context.from);
    if (!from_leader)
        co_return error{errc::refused, "only the primary can prepare an upgrade on this node"};
    co_return co_await own_upgrade_facts(parts, std::move(request));
}

// One `cluster upgrade`. Its work continues if the caller disconnects.
class upgrade_command : public std::enable_shared_from_this<upgrade_command> {
public:
    upgrade_command(upgrade_parts parts, api::upgrade_request request, request_context context)
        : parts_(parts),
          node_(parts.node),
          request_(std::move(request)),
          context_(std::move(context)) {
        const member* caller = node_.cluster.find(context_.from);
        target_ = {request_.to, request_.programs, context_.by,
                   caller != nullptr && caller->role == node_role::witness};
        view_.primary = node_.cluster.id();
        view_.to = request_.to;
    }

    task<upgrade_reply> run() {
        if (const active_operation* other = node_.operations.find(operation::kind::upgrade))
            co_return error{errc::refused, "a PostgreSQL upgrade is already in progress",
                            other->progress, R"(See "replctl cluster show".)"};
        if (auto free = node_.operations.check(operation::kind::upgrade); !free)
            co_return free.error();
        node_.events.log.info(fmt::format("{} requested the checks for an upgrade to PostgreSQL {}",
                                          context_.by, request_.to));
        context_.report("checks", "checking all nodes");
        co_await check_cluster();
        if (!is_refused()) co_await watch_upgrade();
        if (approved_ && !*outcome_) co_return outcome_->error();
        if (approved_) co_return upgraded(**outcome_);
        api::upgrade_response response = response_so_far();
        if (request_.dry_run && request_.measure && !is_refused()) {
            auto measured =
                co_await parts_.trials.measure(choose_trial_host(view_), target_, context_);
            findings_.push_back(std::move(measured.finding));
            response.checks = findings_;
            response.measured = std::move(measured.figures);
        }
        if (is_refused()) co_return refused(std::move(response));
        response.text = fmt::format("would upgrade PostgreSQL to {}", request_.to);
        upgrade_reply reply(std::move(response));
        if (const std::string left = parts_.upgrades.leftovers(); !left.empty())
            reply.notices.push_back(left);
        co_return reply;
    }

private:
    [[nodiscard]] bool is_refused() const {
        return refusal_by(findings_, request_.force).has_value();
    }

    [[nodiscard]] const upgrade_view& refreshed_view() {
        const node_view core = node_.cluster.view();
        view_.state = node_.cluster.state();
        view_.writable = core.writable && node_.cluster.leads();
        view_.voters_reached = core.reached;
        return view_;
    }

    task<void> ask(std::vector<node_id> ids, api::upgrade_facts_request request,
                   host_answers& answers) {
        const duration limit = request.rehearse ? member_rehearsal_limit : member_facts_limit;
        std::vector<task<facts_reply>> calls;
        calls.reserve(ids.size());
        for (const node_id id : ids)
            calls.push_back(id == node_.cluster.id() ? own_upgrade_facts(parts_, request)
                                                     : node_.peers.call(id, request, limit));
        const auto replies = co_await all_of(std::move(calls));
        for (std::size_t i = 0; i < ids.size(); ++i) answers.emplace(ids[i], replies[i]);
    }

    task<void> check_cluster() {
        co_await node_.server->observe();
        view_.old = co_await query_old_server(node_.host);
        api::upgrade_facts_request request{target_};
        if (view_.old) request.extensions = view_.old->extensions;
        std::vector<node_id> members;
        for (const member& m : node_.cluster.state()->members) members.push_back(m.id);
        co_await ask(std::move(members), std::move(request), view_.hosts);
        findings_ = check_major_upgrade(refreshed_view());
    }

    task<void> rehearse_on(std::vector<node_id> ids, const char* progress) {
        const api::upgrade_facts_request request{.target = target_, .rehearse = true};
        rehearsing_ = progress;
        co_await ask(std::move(ids), request, rehearsals_);
        rehearsing_.clear();
    }

    // Reports the progress of upgrade() until it is over.
    task<void> watch_upgrade() {
        node_.host.spawn(upgrade(shared_from_this()));
        while (!outcome_) {
            const active_operation* status = node_.operations.find(operation::kind::upgrade);
            const std::string text =
                rehearsing_.empty() && status != nullptr ? status->progress : rehearsing_;
            if (!text.empty()) context_.report("upgrade", text);
            if (status != nullptr && status->abort_requested) co_await parts_.trials.cancel();
            if (outcome_) break;
            co_await node_.cluster.changes.next(platform::boot_now() + upgrade_report_interval);
        }
        if (!reviewed_)
            findings_.push_back({cause_id::pg_upgrade, api::finding::verdict::refused,
                                 to_string(outcome_->error()), outcome_->error().hint});
    }

    // The standbys rehearse first, so that a prepared upgrade does not wait for another node.
    task<void> upgrade([[maybe_unused]] std::shared_ptr<upgrade_command> keep_alive) {
        std::vector<node_id> standbys;
        for (const member& m : node_.cluster.state()->members)
            if (m.role == node_role::data && m.id != node_.cluster.id()) standbys.push_back(m.id);
        co_await rehearse_on(std::move(standbys), "testing the new version on the standbys");
        upgrade_journal journal;
        journal.to = request_.to;
        journal.programs = view_.hosts.at(view_.primary)->programs;
        journal.named_programs = request_.programs;
        upgrade_options options;
        options.column_options.assign(view_.old->column_options.begin(),
                                      view_.old->column_options.end());
        options.review = [this](std::vector<std::string> warnings) {
            return review(std::move(warnings));
        };
        auto outcome =
            co_await parts_.upgrades.run(std::move(journal), std::move(options), context_.by);
        outcome_.emplace(std::move(outcome));
        node_.cluster.changes.notify();
    }

    // The primary's rehearsal may take long. It runs here, where `cluster abort` can end it.
    task<result<void>> review(std::vector<std::string> warnings) {
        reviewed_ = true;
        if (warnings.empty())
            findings_.push_back(
                {cause_id::pg_upgrade, api::finding::verdict::good, "pg_upgrade --check passed"});
        else
            findings_.push_back({cause_id::pg_upgrade, api::finding::verdict::warning,
                                 fmt::format("pg_upgrade --check passed with warnings\n{}",
                                             fmt::join(warnings, "\n"))});
        std::vector<node_id> self{view_.primary};
        co_await rehearse_on(std::move(self), "testing the new version on the primary");
        if (node_.operations.find(operation::kind::upgrade)->abort_requested)
            findings_.push_back(
                {cause_id::operation, api::finding::verdict::refused, "the upgrade was aborted"});
        else
            for (api::finding& each : check_rehearsals(refreshed_view(), rehearsals_))
                findings_.push_back(std::move(each));
        if (!request_.dry_run && !is_refused()) {
            // The rehearsals may have taken many minutes.
            const auto again = co_await query_old_server(node_.host);
            if (again) view_.old = again;
            auto rechecked = check_major_upgrade(refreshed_view());
            if (refusal_by(rechecked, request_.force)) findings_ = std::move(rechecked);
        }
        approved_ = !request_.dry_run && !is_refused();
        if (!approved_) co_return error{errc::refused, "the upgrade was not approved"};
        node_.events.record(
            {severity::notice,
             "",
             fmt::format("{} requested an upgrade to PostgreSQL {}", context_.by, request_.to),
             {}});
        co_return result<void>();
    }

    [[nodiscard]] api::upgrade_response response_so_far() const {
        return {.text = {},
                .dry_run = request_.dry_run,
                .to = request_.to,
                .primary = node_.host.config.node.name,
                .checks = findings_};
    }

    [[nodiscard]] upgrade_reply refused(api::upgrade_response response) const {
        response.text = fmt::format("cannot upgrade PostgreSQL to {}", request_.to);
        response.refused = refusal_by(findings_, request_.force, response.text);
        return {std::move(response), {}, api::exit_code_of(errc::refused)};
    }

    [[nodiscard]] upgrade_reply upgraded(const upgrade_summary& summary) const {
        const auto interrupted =
            std::chrono::duration_cast<std::chrono::milliseconds>(summary.interrupted);
        upgrade_reply reply(response_so_far());
        reply->text = fmt::format(
            "upgraded to PostgreSQL {}; {}. The standbys are upgraded one at a time", request_.to,
            summary.commits_blocked
                ? "commits are still waiting for a synchronous standby"
                : fmt::format("writes were interrupted for {} ms", interrupted.count()));
        reply->interrupted = interrupted;
        reply->commits_blocked = summary.commits_blocked;
        reply->logs = upgrade_logs(node_.host, "upgrade").string();
        reply->warnings = summary.warnings;
        for (const std::string& text : summary.warnings)
            reply.notices.push_back(fmt::format("pg_upgrade: {}", text));
        reply.notices.insert(reply.notices.end(), summary.to_do.begin(), summary.to_do.end());
        return reply;
    }

    const upgrade_parts parts_;
    const upgrade_context& node_;
    const api::upgrade_request request_;
    const request_context context_;
    api::upgrade_target target_;
    upgrade_view view_;
    host_answers rehearsals_;
    std::string rehearsing_;  // the progress text during a rehearsal
    std::vector<api::finding> findings_;
    bool reviewed_ = false;
    bool approved_ = false;
    std::optional<result<upgrade_summary>> outcome_;
};

task<upgrade_reply> handle_upgrade(upgrade_parts parts, api::upgrade_request request,
                                   request_context context) {
    if (request.drop_old) co_return co_await drop_old_data(parts.node, request.dry_run);
    const auto command =
        std::make_shared<upgrade_command>(parts, std::move(request), std::move(context));
    co_return co_await command->run();
}

}  // namespace

void add_upgrade_commands(command_table& table, const upgrade_context& node,
                          major_upgrade& upgrades, upgrade_trials& trials) {
    const upgrade_parts parts{node, upgrades, trials};
    table.add<api::upgrade_request>(handle_upgrade, parts);
    table.add<api::upgrade_facts_request>(handle_upgrade_facts, parts);
    table.add<api::upgrade_trial_request>(&upgrade_trials::run, &trials);
    table.add<api::old_data_request>(handle_old_data, std::ref(node));
    table.add<api::upgrade_seed_request>(serve_seed, std::ref(node));
}

}  // namespace repld
