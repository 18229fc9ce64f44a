#include "features/probes/login.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <set>

#include "api/secrets.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/client/passfile.hpp"

namespace repld {

namespace {

constexpr duration relogin_interval = std::chrono::seconds(20);
// Of a witness among many, which has no login to try.
constexpr duration shared_interval = std::chrono::minutes(1);
constexpr duration recheck_interval = std::chrono::seconds(2);
constexpr duration passfile_limit = std::chrono::seconds(2);
constexpr duration password_ask_limit = std::chrono::seconds(3);

}  // namespace

login_watch::login_watch(const node_services& services, secrets_writer& secrets,
                         std::function<task<std::string>()> update_entry)
    : cluster_(services.cluster),
      peers_(services.peers),
      events_(services.events),
      host_(services.host),
      server_(services.server),
      secrets_(secrets),
      update_entry_(std::move(update_entry)) {}

void login_watch::add_jobs(scheduler& jobs) {
    job declared{.name = "upstream login",
                 .runs_in = situation::any,
                 .interval = [this] { return pause_; },
                 .run = [this, &jobs] { return check(jobs); }};
    if (server_) declared.trigger = [this, &jobs] { return is_urgent(jobs.now()); };
    job_ = jobs.add(std::move(declared));
}

task<void> login_watch::check(const scheduler& jobs) {
    checked_leader_ = cluster_.leader();
    const bool streamed = server_ && (cluster_.leads() || server_->last().core.streaming);
    diagnostic login;
    if (server_) login = co_await check_login();
    failures_ = login.text.empty() ? 0 : failures_ + 1;
    // A single refusal may come from a server that was going down.
    if (failures_ == 1) login = {};
    std::string entry = co_await stop_if_replaced();
    if (entry.empty()) entry = co_await update_entry_();
    if (login != trouble_ || entry != entry_trouble_) {
        trouble_ = std::move(login);
        entry_trouble_ = std::move(entry);
        on_change();
        peers_.publish_status();
    }
    // A failure while the upstream was down must not outlast its return.
    const bool soon = failures_ == 1 || (failures_ > 1 && !streamed) || cluster_.leader() == 0 ||
                      cluster_.leader() != checked_leader_;
    const duration usual = host_.shares_process() ? shared_interval : relogin_interval;
    pause_ = soon ? recheck_interval : usual;
    checked_at_ = jobs.now();
}

// A changed password may be the reason why a standby does not stream or cannot be rewound. A
// failure to log in to the previous primary no longer matters.
bool login_watch::is_urgent(boot_time now) const {
    return now - checked_at_ >= recheck_interval &&
           ((!cluster_.leads() && !server_->last().core.streaming) ||
            (!trouble_.text.empty() && cluster_.leader() != checked_leader_));
}

// R24: cuts the standby off if another host has taken this node's place. Otherwise it would take
// that host's slot, and confirm commits under its name. The place is taken if more members say so
// than let this node in. One member is not enough: it may not have heard yet that this node is the
// newer one. Returns the trouble; empty: none.
task<std::string> login_watch::stop_if_replaced() {
    const auto links = peers_.links();
    const auto refused =
        std::count_if(links.begin(), links.end(), [](const net::link_status& link) {
            return !link.up && (link.failure_kind == error_kind::another_installation ||
                                link.failure_kind == error_kind::declared_lost);
        });
    const auto admitted = std::count_if(links.begin(), links.end(),
                                        [](const net::link_status& link) { return link.up; });
    const bool replaced = refused > admitted;
    if (!replaced || cluster_.leads() || host_.joining()) co_return std::string();
    if (server_ && server_->last().core.state == server_state::standby &&
        !server_->last().primary_conninfo.empty()) {
        const auto frozen = co_await server_->detach();
        if (!frozen)
            co_return fmt::format("could not stop streaming on this replaced node: {}",
                                  frozen.error().message);
    }
    co_return std::string(
        "this node has been replaced by another installation, so its PostgreSQL no longer "
        "replicates");
}

// The problem, or nothing. A password that works is kept.
task<diagnostic> login_watch::check_login() {
    const auto seen = server_->last().core;
    const bool up = seen.state == server_state::primary || seen.state == server_state::standby;
    if (!cluster_.is_member() || host_.joining() || (!up && cluster_.leads()) ||
        cluster_.state()->switchover || cluster_.leader() == 0)
        co_return diagnostic();
    const bool follows = seen.streaming && seen.upstream != 0 && seen.upstream != UINT32_MAX;
    const node_id to = cluster_.leads() ? cluster_.id()
                       : follows        ? seen.upstream
                                        : cluster_.leader();
    const auto one = co_await probe_upstream(host_, cluster_, to, sql_kind::query);
    if (one.ok && !seen.streaming) co_await secrets_.name_passfile();
    // The leader does not need this connection, but it shows whether the password is still valid.
    if (one.ok || (cluster_.leads() && !one.wrong_password)) co_return diagnostic();
    bool works = false;
    if (one.wrong_password) works = co_await take_operator_password(to);
    if (!works) works = co_await take_other_password(to);
    bool another = false;
    if (!works && !cluster_.leads()) another = co_await ask_for_password();
    if (another) works = co_await take_other_password(to);
    // A server that is down has a more important problem, which is reported elsewhere.
    const member* target = cluster_.find(to);
    if (works || (!up && !one.wrong_password) || target == nullptr) co_return diagnostic();
    co_return diagnostic{fmt::format("could not log in to \"{}\": {}", target->name, one.failure),
                         login_hint(cluster_.own_member(), *target, one), cause_id::connections};
}

task<bool> login_watch::take_other_password(node_id to) {
    const auto other = secrets_.current().other_password();
    if (!other) co_return false;
    co_return co_await take_password(to, *other);
}

// repld's passfile hides the operator's, which a tool that rotates the password has updated. The
// role has one password on all members, so the entry for any of them counts.
task<bool> login_watch::take_operator_password(node_id to) {
    const auto own = postgres::conninfo::parse(host_.config.postgres->conninfo);
    if (!own || !secrets_.current().password()) co_return false;
    std::function<result<std::string>()> read = [own = *own] {
        return result<std::string>(postgres::read_passfile(own));
    };
    const auto file = co_await host_.disk.run(std::move(read), passfile_limit);
    if (!file || cluster_.state() == nullptr) co_return false;
    std::set<std::string> passwords;
    for (const member& each : cluster_.state()->members)
        if (const auto server = postgres::conninfo::parse_foreign(each.conninfo);
            server && !each.conninfo.empty())
            passwords.insert(postgres::find_password(*file, *server).value_or(""));
    for (const std::string& password : passwords) {
        if (!is_fit_password(password) || password == secrets_.current().password()) continue;
        const bool taken = co_await take_password(to, password);
        if (taken) co_return true;
    }
    co_return false;
}

// Keeps the password if it works.
task<bool> login_watch::take_password(node_id to, std::string password) {
    const auto login = co_await probe_upstream(host_, cluster_, to, sql_kind::query, password);
    if (!login.ok) co_return false;
    std::function<result<void>(host_secrets&)> exchange = [role = host_.conninfo.remote_role(),
                                                           password](host_secrets& s) {
        const auto offered = s.offer_password(role, password);
        return offered ? s.exchange_passwords(role) : offered;
    };
    const auto taken = co_await secrets_.make(std::move(exchange));
    if (!taken) {
        events_.log.warning(
            fmt::format("could not store the new password: {}", taken.error().message));
        co_return false;
    }
    events_.log.info(
        fmt::format("picked up the changed password of role \"{}\"", host_.conninfo.remote_role()));
    co_await secrets_.name_passfile();
    co_return true;
}

// Asks the leader for the password, if this node does not have it yet.
task<bool> login_watch::ask_for_password() {
    const api::current_password_request request;
    const auto reply = co_await peers_.call(cluster_.leader(), request, password_ask_limit);
    if (!reply || reply->password.empty() || secrets_.current().password() == reply->password)
        co_return false;
    std::function<result<void>(host_secrets&)> offer = [current = *reply](host_secrets& s) {
        return s.offer_password(current.role, current.password);
    };
    const auto kept = co_await secrets_.make(std::move(offer));
    co_return kept.has_value();
}

}  // namespace repld
