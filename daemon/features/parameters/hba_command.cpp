#include "features/parameters/hba_command.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "core/previous_release.hpp"
#include "features/parameters/diff.hpp"
#include "features/parameters/hba_step.hpp"
#include "node/commands/table.hpp"
#include "node/gather.hpp"

namespace repld {

namespace {

using hba_reply = api::reply<api::hba_response>;

class hba_rollout {
public:
    hba_rollout(const node_services& node, const request_context& call)
        : node_(node), call_(call), source_{node.cluster.id(), {node.host.config.node.name}} {
        for (const member& m : node.cluster.state()->members)
            if (m.role == node_role::data && m.id != source_.id)
                targets_.push_back({m.id, {m.name}});
    }

    task<hba_reply> run(const api::hba_request& request) {
        if (auto refused = co_await check()) co_return std::move(*refused);
        if (request.dry_run) co_return finish(true);
        notices_.clear();  // the dry run has shown them
        if (request.plan != plan())
            co_return error{errc::refused,
                            "the files or the available nodes have changed since the difference "
                            "was shown",
                            "Nothing was changed.", "Run the command again."};
        if (auto failed = co_await apply()) co_return std::move(*failed);
        co_await commit();
        co_return finish(false);
    }

private:
    using step = api::hba_step_request::step;

    struct target {
        node_id id = 0;
        api::hba_node shown{};

        [[nodiscard]] bool takes_part() const { return shown.problem.empty(); }
    };

    task<hba_step_reply> ask(const target& t, step what) {
        api::hba_step_request request{what, t.shown.plan, call_.by};
        if (t.id == source_.id) return run_hba_source_step(node_, std::move(request));
        return node_.peers.call(t.id, request);
    }

    [[nodiscard]] error failure_on(const target& t, errc code, const hba_step_reply& reply) const {
        const error& cause = reply.error();
        // [previous release] It does not know the request.
        if (const node_status* const status = node_.peers.status(t.id);
            status != nullptr && status->program_version.starts_with(previous_release::name))
            return {code,
                    fmt::format(R"(node "{}" runs an older repld)", t.shown.node),
                    {},
                    R"(Upgrade it, or run "replctl node sync" on each node.)"};
        return {code,
                fmt::format(R"(on node "{}", {})", t.shown.node, why_unavailable(reply, cause)),
                reply.answered ? cause.detail : "", cause.hint};
    }

    static error with_outcome(error why, std::string_view outcome) {
        why.detail += fmt::format("{}{}", why.detail.empty() ? "" : " ", outcome);
        return why;
    }

    task<std::optional<error>> check() {
        constexpr std::string_view unchanged = "Nothing was changed.";
        const auto own = co_await ask(source_, step::check);
        if (!own) co_return with_outcome(failure_on(source_, errc::refused, own), unchanged);
        source_.shown.plan = own->plan;
        notices_ = own.notices;
        std::vector<task<hba_step_reply>> calls;
        calls.reserve(targets_.size());
        for (const target& t : targets_) calls.push_back(ask(t, step::check));
        const auto replies = co_await all_of(std::move(calls));
        for (std::size_t i = 0; i < targets_.size(); ++i) {
            const hba_step_reply& reply = replies[i];
            if (reply)
                take(targets_[i], reply);
            else if (!reply.answered || reply.error().code == errc::unreachable)
                targets_[i].shown.problem = why_unavailable(reply, reply.error());
            else
                co_return with_outcome(failure_on(targets_[i], errc::refused, reply), unchanged);
        }
        co_return std::nullopt;
    }

    void take(target& t, const hba_step_reply& reply) {
        t.shown.changes = reply->changes;
        t.shown.kept = reply->kept;
        t.shown.plan = reply->plan;
        for (const std::string& notice : reply.notices)
            notices_.push_back(fmt::format(R"(on node "{}", {})", t.shown.node, notice));
    }

    [[nodiscard]] std::string plan() const {
        std::string all = source_.shown.plan;
        for (const target& t : targets_) all += " " + t.shown.plan;
        return fmt::format("{:x}", std::hash<std::string>()(all));
    }

    // Standbys come first, so that bad rules do the least harm. The source comes last: its
    // previous files are gone, so its reload cannot be undone.
    task<std::optional<error>> apply() {
        std::vector<target*> order;
        for (target& t : targets_)
            if (t.takes_part()) order.push_back(&t);
        const node_id leader = node_.cluster.leader();
        std::stable_partition(order.begin(), order.end(),
                              [leader](const target* t) { return t->id != leader; });
        order.push_back(&source_);
        std::vector<const target*> touched;
        for (target* const t : order) {
            call_.report("apply " + t->shown.node, "loading the files, and testing the logins");
            const auto applied = co_await ask(*t, step::apply);
            // A node that reports a failure has already undone its part.
            if (t != &source_ && (applied || !applied.answered)) touched.push_back(t);
            if (!applied) co_return co_await undo(touched, *t, applied);
            take(*t, applied);
        }
        co_return std::nullopt;
    }

    task<error> undo(const std::vector<const target*>& touched, const target& failed,
                     const hba_step_reply& reply) {
        const bool is_stuck = reply.answered && reply.error().code == errc::needs_person;
        error why = failure_on(failed, is_stuck ? errc::needs_person : errc::failed_undone, reply);
        std::vector<std::string> left;
        for (const target* t : touched) {
            call_.report("undo " + t->shown.node, "restoring the previous files");
            const auto undone = co_await ask(*t, step::undo);
            if (!undone)
                left.push_back(fmt::format(R"("{}" ({}))", t->shown.node,
                                           why_unavailable(undone, undone.error())));
        }
        if (left.empty())
            co_return with_outcome(std::move(why), "No other node has the new rules.");
        why.code = errc::needs_person;
        why.hint += why.hint.empty() ? "" : " ";
        why.hint += R"(Check the nodes with "replctl cluster diff", and repeat the command.)";
        co_return with_outcome(std::move(why), fmt::format("The new rules may still be on {}.",
                                                           fmt::join(left, ", ")));
    }

    task<void> commit() {
        std::vector<target*> asked;
        std::vector<task<hba_step_reply>> calls;
        for (target& t : targets_) {
            if (!t.takes_part()) continue;
            asked.push_back(&t);
            calls.push_back(ask(t, step::commit));
        }
        const auto replies = co_await all_of(std::move(calls));
        std::vector<std::string> changed;
        for (std::size_t i = 0; i < asked.size(); ++i) {
            api::hba_node& shown = asked[i]->shown;
            if (!replies[i])
                shown.problem = why_unavailable(replies[i], replies[i].error());
            else if (!shown.changes.empty())
                changed.push_back(fmt::format(R"("{}")", shown.node));
        }
        changed_ = !changed.empty();
        if (changed_)
            node_.events.record(
                {severity::notice,
                 "hba_applied",
                 fmt::format(R"({} applied pg_hba.conf and pg_ident.conf of "{}" to {})", call_.by,
                             source_.shown.node, fmt::join(changed, ", ")),
                 {{"by", call_.by}}});
    }

    hba_reply finish(bool dry_run) {
        api::hba_response response{source_.shown.node, {}, plan(), dry_run, changed_};
        bool complete = true;
        for (const target& t : targets_) {
            const auto is_made = [](const api::sync_change& c) { return c.problem.empty(); };
            complete = complete && t.takes_part() && std::ranges::all_of(t.shown.changes, is_made);
            response.nodes.push_back(t.shown);
        }
        // A node that is away is reported once, and not by every node that missed its login.
        for (const target& t : targets_)
            if (!t.takes_part())
                std::erase_if(notices_, [&t](const std::string& notice) {
                    return notice.find(fmt::format(R"(logins from "{}")", t.shown.node)) !=
                           std::string::npos;
                });
        return {std::move(response), std::move(notices_), complete ? 0 : api::exit_problems};
    }

    const node_services& node_;
    const request_context& call_;
    target source_;
    std::vector<target> targets_;
    std::vector<std::string> notices_;
    bool changed_ = false;
};

task<hba_reply> run_hba(const node_services& node, const std::shared_ptr<files_lock>& lock,
                        api::hba_request request, const request_context& call) {
    if (node.server == nullptr)
        co_return error{errc::refused,
                        "a witness has no pg_hba.conf",
                        {},
                        "Edit the file on a data node, and run the command there."};
    const std::shared_ptr<void> held = lock->take(node);
    if (!held)
        co_return error{errc::refused,
                        "repld is working on this node's PostgreSQL server",
                        {},
                        "Try again when it has finished."};
    hba_rollout rollout(node, call);
    co_return co_await rollout.run(request);
}

}  // namespace

void add_hba_commands(command_table& table, const node_services& node,
                      const std::shared_ptr<files_lock>& lock) {
    table.add<api::hba_request>(run_hba, node, lock);
    table.add<api::hba_step_request>(&hba_receiver::answer,
                                     std::make_shared<hba_receiver>(node, lock));
}

}  // namespace repld
