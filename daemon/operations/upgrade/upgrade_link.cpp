// Runs pg_upgrade, and carries over what it would lose: the state of subscriptions, and its logs.
#include "operations/upgrade/major_upgrade.hpp"
#include "postgres/upgrade/upgrade_logs.hpp"
#include "postgres/upgrade/upgrade_subscriptions.hpp"
#include "runtime/local_node.hpp"

namespace repld {

namespace {

constexpr duration find_subscriptions_limit = std::chrono::seconds(10);

}  // namespace

std::filesystem::path upgrade_logs(const local_node& here, const char* kind) {
    return here.config.paths.state / "upgrade-logs" / kind;
}

// Right before the stop. Without any, the upgrade saves two server starts.
task<result<void>> major_upgrade::find_subscriptions() {
    const auto found = co_await here_.server->server().query_value(
        "SELECT (EXISTS (SELECT FROM pg_catalog.pg_subscription)"
        " OR EXISTS (SELECT FROM pg_catalog.pg_replication_origin))::text",
        find_subscriptions_limit);
    if (!found) co_return found.error();
    subscribes_ = *found == "true";
    co_return result<void>();
}

task<result<void>> major_upgrade::run_pg_upgrade() {
    postgres::upgrade_request request = request_of();
    request.old.data = journal_->old;
    request.logs = upgrade_logs(here_, "upgrade");
    request.on_step = [this](std::string step) { doing_ = "pg_upgrade: " + step; };
    postgres::private_server server{request.old_programs, request.old,     request.sockets,
                                    request.owner,        journal_->place, request.disk,
                                    journal_->from};
    std::vector<postgres::subscription_script> scripts;
    if (subscribes_) {
        doing_ = "saves the state of the subscriptions";
        auto saved = co_await postgres::save_subscriptions(server);
        if (!saved) co_return saved.error();
        scripts = std::move(*saved);
    }
    // Nobody can write until it is over, or undone.
    if (const auto wanted = still_wanted(); !wanted) co_return wanted;
    doing_ = "runs pg_upgrade";
    auto warnings = co_await postgres::run_upgrade(request);
    if (!warnings) co_return warnings.error();
    warnings_ = std::move(*warnings);
    for (const std::string& text : warnings_) here_.log.warning("pg_upgrade: " + text);
    if (scripts.empty()) co_return result<void>();
    doing_ = "restores the state of the subscriptions";
    server.programs = request.new_programs;
    server.home = request.fresh;
    co_return co_await postgres::restore_subscriptions(std::move(server), std::move(scripts));
}

// Of a pg_upgrade whose daemon died. Losing them does not stop the way back.
task<void> major_upgrade::keep_interrupted_logs() {
    std::function<result<void>()> keep = [place = journal_->place,
                                          logs = upgrade_logs(here_, "upgrade")]() -> result<void> {
        const auto kept = postgres::keep_upgrade_logs(place, logs, "");
        if (!kept) return kept.error();
        return {};
    };
    const auto kept = co_await on_disk(std::move(keep));
    if (!kept) here_.log.warning("could not keep the logs of pg_upgrade: " + kept.error().message);
}

}  // namespace repld
