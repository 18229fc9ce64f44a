#include "security/login.hpp"

#include <algorithm>
#include <set>

#include "checks/reach.hpp"
#include "checks/server_facts.hpp"
#include "membership/entry.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/client/passfile.hpp"
#include "runtime/local_node.hpp"
#include "secret_changes.hpp"

namespace repld {

namespace {

constexpr duration relogin_interval = std::chrono::seconds(20);
// Of a witness among many, which has no login to try.
constexpr duration shared_interval = std::chrono::minutes(1);
constexpr duration look_again = std::chrono::seconds(2);
constexpr duration freeze_limit = std::chrono::seconds(5);
constexpr duration relogin_limit = std::chrono::seconds(2);
constexpr duration password_ask_limit = std::chrono::seconds(3);

}  // namespace

login_watch::login_watch(local_node& here, secrets_writer& secrets, std::function<void()> on_news)
    : here_(here), secrets_(secrets), on_news_(std::move(on_news)), timer_(here.loop) {}

task<void> login_watch::run() {
    unsigned failures = 0;
    while (!here_.stopped) {
        std::string login;
        if (here_.server) login = co_await look_at_login();
        failures = login.empty() ? 0 : failures + 1;
        // A single refusal may come from a server that was going down.
        if (failures == 1) login.clear();
        std::string entry = co_await stand_back();
        if (entry.empty()) entry = co_await keep_own_entry(here_);
        if (login != trouble_ || entry != entry_trouble_) {
            trouble_ = std::move(login);
            entry_trouble_ = std::move(entry);
            on_news_();
        }
        const bool soon = failures == 1 || here_.leader() == 0;
        const duration usual = here_.shared != nullptr ? shared_interval : relogin_interval;
        const duration pause = soon ? look_again : usual;
        co_await wait_for_next_check(pause);
    }
}

// A changed password may be the reason why a standby does not stream or cannot be rewound, so such
// a node does not wait for long.
task<void> login_watch::wait_for_next_check(duration limit) {
    const boot_time due = platform::boot_now() + limit;
    for (requested_ = false; !requested_ && !here_.stopped;) {
        const duration left = due - platform::boot_now();
        if (!here_.server || left <= look_again) {
            timer_.expires_after(left);
            co_await timer_.async_wait(as_result);
            co_return;
        }
        co_await here_.beat.next(timer_, look_again);
        if (!here_.leads() && !here_.server->last().core.streaming) co_return;
    }
}

// R24: cuts the standby off if another host has taken this node's place. Otherwise it would take
// that host's slot, and confirm commits under its name. The place is taken if more members say so
// than let this node in. One member is not enough: it may not have heard yet that this node is the
// newer one. Returns the trouble; empty: none.
task<std::string> login_watch::stand_back() {
    const auto links = here_.mesh.links();
    const auto told = std::count_if(links.begin(), links.end(), [](const net::link_status& link) {
        return !link.up && (link.failure_kind == error_kind::another_installation ||
                            link.failure_kind == error_kind::declared_lost);
    });
    const auto let_in = std::count_if(links.begin(), links.end(),
                                      [](const net::link_status& link) { return link.up; });
    const bool replaced = told > let_in;
    if (!replaced || here_.leads() || here_.joining.under_way()) co_return std::string();
    if (here_.server && here_.server->last().core.state == server_state::standby &&
        !here_.server->last().primary_conninfo.empty()) {
        const auto frozen = co_await here_.server->server().freeze(freeze_limit);
        if (!frozen) co_return "could not end its streaming: " + frozen.error().message;
    }
    co_return std::string(
        "another installation has taken the place of this one; its PostgreSQL follows nobody");
}

// With the password of this node, or another.
task<tried> login_watch::try_login(node_id to, std::string password) {
    auto conninfo = postgres::conninfo::parse(here_.conninfo.upstream(to));
    if (!conninfo) co_return tried{false, conninfo.error().message};
    conninfo->set("application_name", trial_name);
    if (!password.empty()) conninfo->set("password", password);
    co_return co_await try_server(conninfo->to_string(), sql_kind::query,
                                  here_.state()->data_identifier(), relogin_limit);
}

// The problem, or nothing. A password that works is kept.
task<std::string> login_watch::look_at_login() {
    const auto seen = here_.server->last().core;
    const bool up = seen.state == server_state::primary || seen.state == server_state::standby;
    if (here_.state() == nullptr || here_.state()->find(here_.config.node.id) == nullptr ||
        here_.joining.under_way() || (!up && here_.leads()) || here_.state()->switchover ||
        here_.leader() == 0)
        co_return std::string();
    const bool follows = seen.streaming && seen.upstream != 0 && seen.upstream != UINT32_MAX;
    const node_id to = here_.leads() ? here_.config.node.id
                       : follows     ? seen.upstream
                                     : here_.leader();
    const tried one = co_await try_login(to, {});
    // The leader does not need this connection, but it shows whether the password is still valid.
    if (one.ok || (here_.leads() && !one.password)) co_return std::string();
    bool works = false;
    if (one.password) works = co_await take_operator_password(to);
    if (!works) works = co_await take_other_password(to);
    bool another = false;
    if (!works && !here_.leads()) another = co_await ask_for_password();
    if (another) works = co_await take_other_password(to);
    // A server that is down has a more important problem, which is reported elsewhere.
    if (works || (!up && !one.password)) co_return std::string();
    co_return "could not log in to " + here_.quoted_name(to) + " anew: " + one.failure;
}

task<bool> login_watch::take_other_password(node_id to) {
    const auto other = here_.proofs.secrets().other_password();
    if (!other) co_return false;
    co_return co_await take_password(to, *other);
}

// repld's passfile hides the operator's, which a tool that rotates the password has updated. The
// role has one password on all members, so the entry for any of them counts.
task<bool> login_watch::take_operator_password(node_id to) {
    const auto own = postgres::conninfo::parse(here_.config.postgres->conninfo);
    if (!own || !here_.proofs.secrets().password()) co_return false;
    std::function<result<std::string>()> read = [own = *own] {
        return result<std::string>(postgres::read_passfile(own));
    };
    const auto file = co_await here_.disk.run(std::move(read), relogin_limit);
    if (!file || here_.state() == nullptr) co_return false;
    std::set<std::string> passwords;
    for (const member& each : here_.state()->members)
        if (const auto server = postgres::conninfo::parse(each.conninfo);
            server && !each.conninfo.empty())
            passwords.insert(postgres::find_password(*file, *server).value_or(""));
    for (const std::string& password : passwords) {
        if (!is_fit_password(password) || password == here_.proofs.secrets().password()) continue;
        const bool taken = co_await take_password(to, password);
        if (taken) co_return true;
    }
    co_return false;
}

// Keeps the password if it works.
task<bool> login_watch::take_password(node_id to, std::string password) {
    const tried login = co_await try_login(to, password);
    if (!login.ok) co_return false;
    std::function<result<void>(host_secrets&)> exchange = [role = here_.conninfo.remote_role(),
                                                           password](host_secrets& s) {
        const auto offered = s.offer_password(role, password);
        return offered ? s.exchange_passwords(role) : offered;
    };
    const auto taken = co_await secrets_.make(std::move(exchange));
    if (!taken) {
        here_.log.warning("could not keep the password that works: " + taken.error().message);
        co_return false;
    }
    here_.log.info("the password of role \"" + here_.conninfo.remote_role() +
                   "\" was changed; this node has it now");
    co_await secrets_.name_passfile();
    co_return true;
}

// Asks the leader for the password, if this node does not have it yet.
task<bool> login_watch::ask_for_password() {
    json request = {{"command", "cluster secrets"}, {"args", json::object()}};
    const auto reply =
        co_await here_.mesh.call(here_.leader(), std::move(request), password_ask_limit, {});
    if (!reply) co_return false;
    const json& told = member_of(*reply, "result");
    const std::string role = text_in(told, "role");
    const std::string password = text_in(told, "password");
    if (password.empty() || here_.proofs.secrets().password() == password) co_return false;
    std::function<result<void>(host_secrets&)> offer = [role, password](host_secrets& s) {
        return s.offer_password(role, password);
    };
    const auto kept = co_await secrets_.make(std::move(offer));
    co_return kept.has_value();
}

}  // namespace repld
