#include "features/parameters/hba_step.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <utility>

#include "config/endpoint.hpp"
#include "core/strings.hpp"
#include "features/parameters/auth_install.hpp"
#include "features/parameters/auth_journal.hpp"
#include "features/parameters/auth_text.hpp"
#include "features/parameters/diff.hpp"
#include "features/parameters/login_tests.hpp"
#include "features/parameters/parameter_step.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "postgres/client/channel_binding.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/format/networks.hpp"
#include "schema/hba_lines.hpp"

namespace repld {

namespace {

using hba_step = api::hba_step_request::step;

constexpr duration hba_query_limit = std::chrono::seconds(10);
constexpr duration hba_plan_limit = std::chrono::seconds(30);
// For a source that stays connected but never commits.
constexpr duration hba_commit_patience = std::chrono::minutes(5);

constexpr const char* local_login_sql = R"(
SELECT session_user AS role, pg_catalog.current_database() AS database,
  pg_catalog.host(pg_catalog.inet_client_addr()) AS address)";

// As "+name" in a rule sees them: a superuser is not a member of every role.
constexpr const char* hba_groups_sql = R"(
WITH RECURSIVE granted (id) AS (
  SELECT oid FROM pg_catalog.pg_roles WHERE rolname = $1
  UNION SELECT roleid FROM pg_catalog.pg_auth_members JOIN granted ON member = id)
SELECT rolname FROM pg_catalog.pg_roles JOIN granted ON oid = id)";

// This node before the change.
struct hba_survey {
    own_side own{};
    login_tests tests{};
    std::map<std::string, std::vector<hba_client>> logins{};  // that have to work, by description
    std::set<std::string> untested{};  // the descriptions of the members that cannot try theirs
};

task<std::optional<std::set<std::string>>> hba_groups_of(postgres::connection& session,
                                                         std::string role) {
    std::vector<std::optional<std::string>> parameters{std::move(role)};
    const auto rows =
        co_await session.query(hba_groups_sql, std::move(parameters), hba_query_limit);
    if (!rows || rows->empty()) co_return std::nullopt;
    std::set<std::string> groups;
    for (std::size_t i = 0; i < rows->size(); ++i) groups.insert(rows->text(i, "rolname"));
    co_return groups;
}

// The list has no loopback interfaces, so it says nothing about their addresses.
void locate_client(const postgres::interface_list& interfaces, hba_client& client) {
    if (interfaces.empty() || !postgres::is_ip_address(client.address) ||
        postgres::is_loopback(client.address))
        return;
    client.same_net = std::ranges::any_of(
        interfaces, [&client](const auto& each) { return each.same_subnet(client.address); });
    client.same_host = std::ranges::any_of(
        interfaces, [&client](const auto& each) { return each.address == client.address; });
}

// For a member that cannot show its address by logging in.
std::string assumed_address(const member& m) {
    if (const auto conninfo = postgres::conninfo::parse_foreign(m.conninfo))
        for (const char* key : {"hostaddr", "host"})
            if (const auto host = conninfo->get(key); host && !host->starts_with('/')) return *host;
    const auto endpoint = config::parse_endpoint(m.address);
    return endpoint ? endpoint->host : m.address;
}

// `login`: what the members' logins have in common.
void add_member_logins(const node_services& node, const hba_client& login,
                       const postgres::interface_list& interfaces, hba_survey& survey) {
    for (const member& m : node.cluster.state()->members) {
        if (m.role != node_role::data) continue;
        const auto found = survey.tests.members.find(m.id);
        const api::logins_response tested =
            found != survey.tests.members.end() ? found->second : api::logins_response{};
        const std::string who = fmt::format(R"(member "{}")", m.name);
        if (found == survey.tests.members.end()) survey.untested.insert(who);
        hba_client client = login;
        client.address = tested.address.empty() ? assumed_address(m) : tested.address;
        if (m.id != node.cluster.id()) locate_client(interfaces, client);
        for (const bool replication : {false, true}) {
            const auto probe =
                tested.probes.find(replication ? api::probe::replication : api::probe::sql);
            // A host need not list itself.
            const bool works = probe != tested.probes.end() && probe->second.ok;
            client.replication = replication;
            if (m.id != node.cluster.id() || works) survey.logins[who].push_back(client);
        }
    }
}

task<result<hba_survey>> survey_node(node_services node) {
    const auto session =
        co_await postgres::connection::open(node.host.conninfo.own_session(), hba_query_limit);
    if (!session)
        co_return error{errc::unreachable, "PostgreSQL is not accepting repld's connections",
                        session.error().detail};
    const auto reloads = co_await check_reloadable(**session);
    if (!reloads) co_return reloads.error();
    const auto local = co_await (*session)->query_simple(local_login_sql, hba_query_limit);
    if (!local) co_return local.error();
    auto own = co_await read_own_side(node);
    if (!own)
        co_return error{errc::refused, own.error().message, own.error().detail, own.error().hint};
    hba_survey survey{std::move(*own)};
    survey.tests = co_await test_all_logins(node);
    std::string database = "repld";
    if (const auto metadata = postgres::conninfo::parse(node.host.conninfo.metadata()))
        database = metadata->get("dbname").value_or(database);
    hba_client login{database, local->text(0, "role"), local->text(0, "address")};
    login.groups = co_await hba_groups_of(**session, login.user);
    for (const std::string& name : {local->text(0, "database"), database}) {
        login.database = name;
        survey.logins["the local repld"].push_back(login);
    }
    hba_client remote{database, node.host.conninfo.remote_role()};
    remote.requires_binding = postgres::requires_binding(node.cluster.own_member().conninfo);
    remote.groups = co_await hba_groups_of(**session, remote.user);
    const auto interfaces =
        co_await node.host.disk.run(async::job(postgres::local_interfaces), hba_query_limit);
    add_member_logins(node, remote, interfaces.value_or(postgres::interface_list()), survey);
    co_return survey;
}

std::string rule_for(const hba_client& login) {
    const std::string database =
        login.replication ? "replication" : schema::hba_word(login.database);
    const std::string role = schema::hba_word(login.user);
    if (login.address.empty()) return fmt::format("local {} {} peer", database, role);
    const auto lines =
        schema::hba_lines(login.user, login.database, {login.address}, login.requires_binding);
    if (lines.empty()) return fmt::format("host {} {} ADDRESS scram-sha-256", database, role);
    return fmt::to_string(
        fmt::join(split_words(login.replication ? lines.back() : lines.front()), " "));
}

// Returns the members whose lockout neither the text nor a login can rule out.
result<std::set<std::string>> check_lockout(const hba_survey& survey, const file_texts& files) {
    const auto rules = rules_after(survey.own.side, files, survey.own.paths);
    std::set<std::string> in_doubt;
    for (const auto& [who, logins] : survey.logins)
        for (const hba_client& login : logins) {
            if (survey.untested.contains(who) && may_be_locked_out(rules, login))
                in_doubt.insert(who);
            const login_prediction found = predict_login(rules, login);
            if (found.is != login_outcome::locked_out) continue;
            return error{
                errc::refused, fmt::format("pg_hba.conf would lock out {}", who),
                found.rejected_by.empty()
                    ? (login.requires_binding ? "No rule admits it with TLS and scram-sha-256."
                                              : "No rule admits it.")
                    : fmt::format(R"(The rule "{} reject" matches it.)", found.rejected_by),
                fmt::format(R"(Add a rule such as "{}" above any that rejects it.)",
                            rule_for(login))};
        }
    return in_doubt;
}

// Long files take time, so this runs on a worker.
result<sync_plan> plan_hba(const sync_side& source, const hba_survey& survey,
                           const std::string& role) {
    std::vector<hba_client> logins;
    for (const auto& [who, each] : survey.logins)
        logins.insert(logins.end(), each.begin(), each.end());
    sync_plan plan = plan_auth_files(source, survey.own.side, survey.own.paths, role, logins);
    for (const api::sync_change& change : plan.changes)
        if (change.what == api::sync_change::action::skip)
            return error{errc::refused,
                         fmt::format("{} cannot be replaced: {}", change.kind, change.problem),
                         {},
                         change.hint};
    if (auto admitted = check_lockout(survey, plan.files); !admitted) return admitted.error();
    if (auto writable = check_replaceable(plan.files); !writable) return writable.error();
    return plan;
}

// Of the files as they are and as they will be.
std::string fingerprint_of(const own_side& own, const file_texts& planned) {
    std::string all;
    for (const file_texts& files : {texts_of_tree(own.side.files.hba, own.paths.hba),
                                    texts_of_tree(own.side.files.ident, own.paths.ident), planned})
        for (const auto& [path, text] : files)
            all += fmt::format("{} {} {}", path.string(), text.size(), text);
    return fmt::format("{:x}", std::hash<std::string>()(all));
}

error edited_meanwhile() {
    return {errc::refused, "the files were edited in the meantime", {}, "Run the command again."};
}

}  // namespace

task<hba_step_reply> run_hba_source_step(node_services node, api::hba_step_request request) {
    postgres::local_server& server = node.server->instance();
    const auto survey = co_await survey_node(node);
    if (!survey) co_return survey.error();
    const auto errors = co_await find_auth_errors(server);
    if (!errors) co_return errors.error();
    if (!errors->empty())
        co_return error{errc::refused, "the authentication files are not valid", *errors + ".",
                        "Fix them before PostgreSQL is restarted."};
    const file_texts unchanged;
    const auto in_doubt =
        co_await node.host.disk.run(async::job(check_lockout, *survey, unchanged), hba_plan_limit);
    if (!in_doubt) co_return in_doubt.error();
    const api::hba_node response{.node = node.host.config.node.name,
                                 .plan = fingerprint_of(survey->own, unchanged)};
    if (request.what == hba_step::check) {
        std::vector<std::string> doubts;
        for (const std::string& who : *in_doubt)
            doubts.push_back(
                fmt::format("pg_hba.conf may lock out {}: that depends on a host name, a regular "
                            "expression or another file, and it cannot try to log in now",
                            who));
        co_return hba_step_reply(response, std::move(doubts));
    }
    if (request.plan != response.plan) co_return edited_meanwhile();
    const auto reloaded = co_await server.reload(hba_query_limit);
    if (!reloaded) co_return reloaded.error();
    auto notices = co_await verify_logins(node, survey->tests, response.node);
    if (notices) co_return hba_step_reply(response, std::move(*notices));
    error why = notices.error();
    why.code = errc::needs_person;
    why.hint = R"(This node has loaded the files, and repld has no earlier version of them. )"
               R"(Correct them now, and run "replctl node service --action reload".)";
    co_return why;
}

struct hba_receiver::pending_change {
    node_id source = 0;
    std::shared_ptr<void> lock;
    postgres::local_server& server;
    std::filesystem::path journal;
    auth_install install{server};

    task<result<void>> apply(file_texts files) {
        const auto recorded = co_await server.on_disk(
            async::job(write_auth_journal, journal, files), hba_query_limit);
        if (!recorded) co_return recorded;
        co_return co_await install.apply(std::move(files));
    }

    task<result<void>> remove_journal() {
        return server.on_disk(async::job(platform::remove_file_durably, journal), hba_query_limit);
    }

    // Returns what could not be restored.
    task<std::vector<std::string>> undo() {
        std::vector<std::string> left = co_await install.undo();
        // A journal that stays does not match the restored files.
        static_cast<void>(co_await remove_journal());
        co_return left;
    }
};

task<hba_step_reply> hba_receiver::answer(api::hba_step_request request,
                                          const request_context& call) {
    if (node_.server == nullptr || call.from == 0 || !may_see_secrets(node_.cluster, call))
        co_return error{errc::refused, "only data nodes exchange authentication files"};
    const bool is_pending = pending_ && pending_->source == call.from;
    if (request.what == hba_step::commit) {
        if (!is_pending) co_return error{errc::failed_undone, "it has already undone the change"};
        const std::shared_ptr<pending_change> change = std::exchange(pending_, nullptr);
        const auto committed = co_await change->remove_journal();
        if (!committed) {
            const auto left = co_await change->undo();
            co_return after_undo(committed.error(), left);
        }
        for (const auto& [file, saved] : change->install.replaced())
            node_.events.log.info(
                fmt::format(R"(replaced "{}" for {})", file.string(), request.by));
        co_return api::hba_node{};
    }
    // A source runs one command at a time, so any other step means that the last one has failed.
    if (is_pending) {
        auto undone = co_await undo_pending();
        if (!undone || request.what == hba_step::undo) co_return undone;
    }
    if (lock_->is_taken())
        co_return error{errc::refused,
                        "another command is working on its configuration",
                        {},
                        "Try again when it has finished."};
    if (request.what == hba_step::undo) co_return api::hba_node{};
    co_return co_await check_or_apply(std::move(request), call.from);
}

task<hba_step_reply> hba_receiver::check_or_apply(api::hba_step_request request, node_id source) {
    const std::shared_ptr<void> lock = lock_->take(node_);
    if (!lock || node_.host.joining())
        co_return error{errc::unreachable, "repld is working on its PostgreSQL server"};
    auto survey = co_await survey_node(node_);
    if (!survey) co_return survey.error();
    const auto theirs = co_await fetch_side(node_, source);
    if (!theirs) co_return theirs.error();
    const std::string role = node_.host.conninfo.remote_role();
    const auto plan =
        co_await node_.host.disk.run(async::job(plan_hba, *theirs, *survey, role), hba_plan_limit);
    if (!plan) co_return plan.error();
    api::hba_node response{node_.host.config.node.name, plan->changes, plan->kept};
    response.plan = fingerprint_of(survey->own, plan->files);
    if (request.what == hba_step::check) co_return response;
    if (request.plan != response.plan) co_return edited_meanwhile();

    const auto change = std::make_shared<pending_change>(
        pending_change{source, lock, node_.server->instance(), auth_journal_file(node_)});
    const member* const sender = node_.cluster.find(source);
    const std::string source_name = sender != nullptr ? sender->name : std::string();
    const auto applied = co_await change->apply(plan->files);
    result<std::vector<std::string>> notices = std::vector<std::string>();
    if (applied) notices = co_await verify_logins(node_, survey->tests, source_name);
    if (!applied || !notices) {
        const auto left = co_await change->undo();
        co_return after_undo(applied ? notices.error() : applied.error(), left);
    }
    if (auto now = co_await read_own_side(node_); now && !plan->files.empty()) {
        survey->own = std::move(*now);
        const auto left = co_await node_.host.disk.run(async::job(plan_hba, *theirs, *survey, role),
                                                       hba_plan_limit);
        if (left) mark_remaining_rules(response.changes, *left);
    }
    pending_ = change;
    node_.host.spawn(await_commit(shared_from_this(), change, source));
    co_return hba_step_reply(std::move(response), std::move(*notices));
}

task<hba_step_reply> hba_receiver::undo_pending() {
    const std::shared_ptr<pending_change> change = std::exchange(pending_, nullptr);
    const auto left = co_await change->undo();
    if (left.empty()) co_return api::hba_node{};
    co_return error{errc::needs_person, fmt::format("could not restore {}", fmt::join(left, ", "))};
}

task<void> hba_receiver::await_commit(std::shared_ptr<hba_receiver> self,
                                      std::weak_ptr<pending_change> change, node_id source) {
    const node_services& node = self->node_;
    const auto is_open = [&] { return self->pending_ && self->pending_ == change.lock(); };
    const auto is_over = [&] {
        return node.host.stopped() || !is_open() || !node.peers.is_linked(source);
    };
    co_await node.cluster.changes.until(is_over, platform::boot_now() + hba_commit_patience);
    if (node.host.stopped() || !is_open()) co_return;
    const auto undone = co_await self->undo_pending();
    node.events.log.warning(fmt::format(
        R"({} did not finish "cluster hba": {})", node.cluster.quoted_name(source),
        undone ? "restored the previous authentication files" : undone.error().message));
}

}  // namespace repld
