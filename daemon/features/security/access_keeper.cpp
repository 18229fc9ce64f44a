#include "features/security/access_keeper.hpp"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <algorithm>
#include <set>

#include "async/name_resolver.hpp"
#include "config/endpoint.hpp"
#include "core/previous_release.hpp"
#include "features/security/secret_record.hpp"
#include "net/call_peer.hpp"
#include "node/gather.hpp"
#include "node/limits.hpp"
#include "server/inspect/reach.hpp"

namespace repld {

namespace {

constexpr duration access_retry_interval = std::chrono::seconds(5);
// The removal itself has taken a part of replctl's time limit.
constexpr duration access_end_limit = std::chrono::seconds(15);
// Until then an admitted host may not have stored the key that it needs to be asked.
constexpr duration admission_grace = std::chrono::seconds(10);
constexpr duration join_state_limit = std::chrono::seconds(5);

task<result<api::secret_record_response>> take_record(const secret_context& c,
                                                      api::secret_record_request request,
                                                      request_context call) {
    const bool allowed = co_await c.cluster.is_leader(call.from);
    if (!allowed) co_return error{errc::refused, "only the primary can update the secrets"};
    std::function<result<void>(host_secrets&)> merge = [told = request.record](host_secrets& s) {
        return s.store_record(merge_records(told, s.record()));
    };
    const auto stored = co_await c.secrets.make(std::move(merge));
    if (!stored) co_return stored.error();
    const host_secrets& own = c.secrets.current();
    co_return api::secret_record_response{own.record(), own.accepted_keys()};
}

task<result<void>> extend_record(const secret_context& c, api::secret_record learned) {
    const auto extend = [learned = std::move(learned),
                         members = c.cluster.state()->members](const api::secret_record& own) {
        api::secret_record all = merge_records(own, learned);
        add_holders(all, members);
        return all;
    };
    if (extend(c.secrets.current().record()) == c.secrets.current().record())
        co_return result<void>();
    std::function<result<void>(host_secrets&)> store = [extend](host_secrets& s) {
        return s.store_record(extend(s.record()));
    };
    co_return co_await c.secrets.make(std::move(store));
}

task<bool> is_still_joining(const secret_context& c, member host) {
    const auto at = config::parse_endpoint(host.address);
    if (!at) co_return false;
    json request = api::encode_request(api::join_state_request{});
    net::progress_sink unused;
    auto body = co_await net::call_peer(c.host.loop.get_executor(), at->host, at->port,
                                        c.proofs.own(), c.peers.own_hello(), std::move(request),
                                        join_state_limit, std::move(unused), host.name);
    const auto reply = api::decode_reply<api::join_state_response>(std::move(body));
    co_return reply.succeeded() && reply->joining;
}

task<std::set<std::string>> numeric_hosts(std::vector<std::string> addresses) {
    const auto resolver = std::make_shared<async::name_resolver>(async::name_use::servers);
    std::set<std::string> hosts;
    for (const std::string& address : addresses) {
        const auto at = config::parse_endpoint(address);
        if (!at) continue;
        const auto found =
            co_await async::name_resolver::resolve(resolver, at->host, at->port, look_limit);
        if (!found) continue;
        for (const auto& endpoint : *found) hosts.insert(endpoint.address().to_string());
    }
    co_return hosts;
}

// A member may have taken over the address of a removed one, or share its host.
task<std::vector<std::string>> hosts_to_disconnect(std::vector<api::secret_holder> removed,
                                                   std::vector<member> members) {
    std::vector<std::string> theirs;
    std::vector<std::string> ours;
    if (removed.empty()) co_return theirs;
    for (const api::secret_holder& holder : removed) theirs.push_back(holder.address);
    ours.reserve(members.size());
    for (const member& m : members) ours.push_back(m.address);
    const auto unwanted = co_await numeric_hosts(std::move(theirs));
    const auto wanted = co_await numeric_hosts(std::move(ours));
    std::vector<std::string> hosts;
    std::ranges::set_difference(unwanted, wanted, std::back_inserter(hosts));
    co_return hosts;
}

std::string holder_names(const std::vector<api::secret_holder>& holders) {
    std::set<std::string> names;
    for (const api::secret_holder& holder : holders) names.insert('"' + holder.name + '"');
    return fmt::to_string(fmt::join(names, ", "));
}

bool was_restored_since(const cluster_state& state, timeline_id timeline) {
    return std::ranges::any_of(state.timelines, [timeline](const timeline_entry& each) {
        return each.restored && each.timeline > timeline;
    });
}

error lost_the_lead() {
    return {errc::unreachable, "this node is currently not a writable primary"};
}

}  // namespace

void access_keeper::add_commands(command_table& table) {
    add_secret_commands(table, context_);
    table.add<api::secret_record_request>(take_record, context_);
    table.add<api::join_state_request>([this]() -> result<api::join_state_response> {
        return api::join_state_response{context_.host.joining()};
    });
}

void access_keeper::add_jobs(scheduler& jobs) {
    const auto has_changed = [this] {
        return present_circumstances() != seen_ || (is_in_charge() && !context_.is_rotating() &&
                                                    context_.secrets.current().record() != shared_);
    };
    job_ = jobs.add({.name = "secret rotation",
                     .interval = [this] { return pause_; },
                     .trigger = has_changed,
                     .runs_at_start = false,
                     .run = [this] { return run(); }});
}

// The members of a cluster that is being dissolved keep using the password.
bool access_keeper::is_in_charge() const {
    const cluster_state* state = context_.cluster.state();
    return context_.cluster.leads() && state != nullptr &&
           !(state->paused && state->paused->dissolves);
}

access_keeper::circumstances access_keeper::present_circumstances() const {
    if (!is_in_charge()) return {};
    const cluster_state& state = *context_.cluster.state();
    circumstances now{context_.cluster.view().writable, state.last_timeline(),
                      context_.secrets.current().password()};
    for (const member& m : state.members)
        now.linked.emplace_back(m.identity, context_.peers.is_linked(m.id));
    return now;
}

task<result<void>> access_keeper::expect(member joiner) {
    const nonce identity = joiner.identity;
    expected_[identity] = {std::move(joiner), platform::boot_now()};
    const auto turn = co_await begin_rotation(context_);
    if (!turn) co_return turn.error();
    if (const auto found = expected_.find(identity); found != expected_.end())
        found->second.since = platform::boot_now();
    co_return result<void>();
}

void access_keeper::forget(const member& joiner) {
    expected_.erase(joiner.identity);
    if (finding_) job_.wake();
}

task<void> access_keeper::forget_idle_joiners() {
    const auto waiting = expected_;
    for (const auto& [identity, each] : waiting) {
        if (platform::boot_now() < each.since + admission_grace) continue;
        const member host = each.host;
        const bool joins = co_await is_still_joining(context_, host);
        const auto found = expected_.find(identity);
        if (!joins && found != expected_.end() && found->second.since == each.since)
            expected_.erase(found);
    }
}

task<void> access_keeper::run() {
    const std::uint64_t number = ++runs_begun_;
    // A member that was away may have followed another primary, or lost its files.
    if (const circumstances now = present_circumstances(); now != seen_) {
        seen_ = now;
        informed_.clear();
    }
    result<void> outcome;
    if (is_in_charge()) {
        const auto state_kept = context_.cluster.keep_state();
        outcome = lost_the_lead();
        if (state_kept) outcome = co_await rotate();
    }
    pause_ = outcome ? job::never : access_retry_interval;
    if (auto finding = describe(outcome); finding != finding_) {
        finding_ = std::move(finding);
        std::vector<diagnostic> all;
        if (finding_) all.push_back(*finding_);
        context_.events.health.set("secrets", std::move(all));
        context_.peers.publish_status();
    }
    if (const api::secret_record& now = context_.secrets.current().record(); now != shared_) {
        informed_.clear();
        shared_ = now;
    }
    runs_ended_ = number;
    context_.cluster.changes.notify();
}

// Ends when every reachable member has the same record as this node.
task<result<void>> access_keeper::exchange_records() {
    constexpr int rounds_max = 3;
    for (int round = 0; round < rounds_max; ++round) {
        api::secret_record learned;
        for (const auto& [identity, told] : informed_)
            learned = merge_records(std::move(learned), told.record);
        const auto stored = co_await extend_record(context_, std::move(learned));
        if (!stored) co_return stored;
        const api::secret_record_request request{context_.secrets.current().record()};
        if (request.record != shared_) informed_.clear();
        shared_ = request.record;
        std::vector<member> asked;
        std::vector<task<api::reply_to<api::secret_record_request>>> calls;
        for (const member& m : context_.cluster.state()->members) {
            if (m.id == context_.cluster.id() || informed_.contains(m.identity) ||
                !context_.peers.is_linked(m.id))
                continue;
            asked.push_back(m);
            calls.push_back(context_.peers.call(m.id, request, commit_limit));
        }
        if (asked.empty()) break;
        const auto replies = co_await all_of(std::move(calls));
        std::optional<error> failure;
        for (std::size_t i = 0; i < asked.size(); ++i) {
            const node_status* status = context_.peers.status(asked[i].id);
            if (replies[i])
                informed_[asked[i].identity] = *replies[i];
            else if (replies[i].answered && status != nullptr &&
                     status->program_version.starts_with(previous_release::name))
                informed_[asked[i].identity] = {};  // [previous release] It keeps no record.
            else
                failure =
                    error{errc::unreachable, fmt::format("\"{}\" did not answer: {}", asked[i].name,
                                                         replies[i].error().message)};
        }
        if (failure) co_return *failure;
    }
    co_return result<void>();
}

// The key comes first, because whoever has it can obtain the password.
task<result<void>> access_keeper::rotate() {
    auto exchanged = co_await exchange_records();
    auto key = exchanged;
    if (exchanged && !key_holders().empty()) key = co_await rotate_key();
    const auto password = co_await rotate_password();
    if (exchanged) exchanged = co_await exchange_records();
    if (!key) co_return key;
    if (!password) co_return password;
    co_return exchanged;
}

std::optional<error> access_keeper::why_wait(bool needs_witnesses) const {
    if (!is_in_charge() || !context_.cluster.view().writable) return lost_the_lead();
    node_set away;
    const cluster_state& state = *context_.cluster.state();
    for (const member& m : state.members)
        if (m.id != context_.cluster.id() && (needs_witnesses || m.role == node_role::data) &&
            !informed_.contains(m.identity))
            away.insert(m.id);
    if (!away.empty())
        return error{errc::unreachable, fmt::format("waiting for {}", quoted_names(state, away)),
                     "",
                     "repld completes the rotation when every member is reachable. Bring that "
                     "node back, or remove it too."};
    for (const auto& [identity, each] : expected_)
        if (std::ranges::count(state.members, identity, &member::identity) == 0)
            return error{errc::unreachable,
                         fmt::format("waiting for \"{}\" to finish joining", each.host.name), "",
                         "repld completes the rotation afterwards."};
    return std::nullopt;
}

// Any member may still accept an old key, after a rotation that was interrupted.
std::vector<api::secret_holder> access_keeper::key_holders() const {
    const host_secrets& own = context_.secrets.current();
    std::vector<std::string> names = own.accepted_keys();
    if (names.empty()) return {};
    for (const auto& [identity, told] : informed_)
        if (told.keys) names.insert(names.end(), told.keys->begin(), told.keys->end());
    std::vector<api::secret_holder> all;
    for (const std::string& name : names)
        std::ranges::move(
            former_holders(own.record().keys, name, context_.cluster.state()->members),
            std::back_inserter(all));
    return all;
}

std::vector<api::secret_holder> access_keeper::password_holders() const {
    const host_secrets& own = context_.secrets.current();
    return former_holders(own.record().passwords, name_of_password(own.password()),
                          context_.cluster.state()->members);
}

task<result<void>> access_keeper::rotate_key() {
    co_await forget_idle_joiners();
    const auto turn = co_await begin_rotation(context_);
    if (!turn) co_return turn.error();
    if (key_holders().empty()) co_return result<void>();  // an operator was faster
    if (const auto why = why_wait(true)) co_return *why;
    const std::string removed = holder_names(key_holders());
    const host_secrets& own = context_.secrets.current();
    const std::vector<member>& members = context_.cluster.state()->members;
    // If the present key is safe, only the retirement of an earlier one is left to do.
    const bool keeps = former_holders(own.record().keys, own.key_name(), members).empty();
    std::string key = keeps ? own.key_hex() : std::string();
    std::vector<node_id> nodes;
    for (const member& m : members) {
        const auto told = informed_.find(m.identity);
        const bool has_none =
            told != informed_.end() && told->second.keys && told->second.keys->empty();
        if (!has_none) nodes.push_back(m.id);  // or it has only a certificate
    }
    const auto changed = co_await change_key(context_, std::move(nodes), std::move(key));
    informed_.clear();
    const auto exchanged = co_await exchange_records();
    if (!changed) co_return changed;
    context_.events.record({severity::notice,
                            "key_changed",
                            fmt::format("changed the cluster key after the removal of {}", removed),
                            {}});
    co_return exchanged;
}

task<result<void>> access_keeper::rotate_password() {
    const host_secrets& own = context_.secrets.current();
    const std::string name = name_of_password(own.password());
    const api::secret_entry* entry = find_generated(own.record().passwords, name);
    if (entry == nullptr) co_return result<void>();
    const bool key_is_known = !key_holders().empty();
    const auto removed = password_holders();
    const bool is_due = !removed.empty() || (entry->provisional && !key_is_known);
    // A restore takes the role back to an earlier password, which a removed host may have.
    const bool restored = was_restored_since(*context_.cluster.state(), entry->timeline);
    if (!is_due && !restored) co_return result<void>();
    if (!is_in_charge() || !context_.cluster.view().writable) co_return lost_the_lead();

    const auto login = co_await probe_upstream(context_.host, context_.cluster,
                                               context_.cluster.id(), sql_kind::query);
    const bool repairs = login.wrong_password && restored;
    if (!is_due && !repairs) {
        if (!login.ok) co_return error{errc::unreachable, login.failure};
        api::secret_record confirmed;
        entry_for(confirmed.passwords, name).timeline = context_.cluster.state()->last_timeline();
        co_return co_await extend_record(context_, std::move(confirmed));
    }
    // The operator may have set it with ALTER ROLE. The login check looks for the right one.
    if (login.wrong_password && !repairs)
        co_return error{errc::refused, "the role does not accept the password that repld has", "",
                        "Run \"replctl cluster password\"."};
    co_await forget_idle_joiners();
    const auto turn = co_await begin_rotation(context_);
    if (!turn) co_return turn.error();
    if (name != name_of_password(own.password())) co_return result<void>();
    if (const auto why = why_wait(false); why && !repairs) co_return *why;

    password_change change{.provisional = key_is_known, .resumes = true};
    const std::vector<member> members = context_.cluster.state()->members;
    for (const member& m : members)
        if (m.role == node_role::data &&
            (m.id == context_.cluster.id() || context_.peers.is_linked(m.id)))
            change.nodes.push_back(m.id);
    change.disconnect = co_await hosts_to_disconnect(removed, members);
    const auto changed = co_await change_password(context_, std::move(change));
    if (!changed) co_return changed.error();
    std::string cause = "a change of the cluster key";
    if (repairs) cause = "a restore";
    if (!removed.empty()) cause = "the removal of " + holder_names(removed);
    context_.events.record({severity::notice,
                            "password_changed",
                            fmt::format("changed the password of role \"{}\" after {}",
                                        context_.host.conninfo.remote_role(), cause),
                            {}});
    co_return result<void>();
}

std::optional<diagnostic> access_keeper::describe(const result<void>& outcome) const {
    if (outcome || !is_in_charge()) return std::nullopt;
    auto holders = key_holders();
    const auto of_password = password_holders();
    const char* secrets = "cluster key and replication password";
    if (holders.empty()) secrets = "replication password";
    if (of_password.empty()) secrets = "cluster key";
    holders.insert(holders.end(), of_password.begin(), of_password.end());
    if (holders.empty()) return std::nullopt;
    const error& why = outcome.error();
    return api::diagnose(std::nullopt, cause_id::secrets,
                         fmt::format("removed member {} can still use the {}: {}",
                                     holder_names(holders), secrets, trouble_of(why).text),
                         why.hint.empty() ? "repld keeps retrying." : why.hint);
}

task<std::optional<diagnostic>> access_keeper::end_access() {
    const std::uint64_t earlier = runs_begun_;
    job_.wake();
    const auto has_run = [this, earlier] { return runs_ended_ > earlier; };
    const bool ended =
        co_await context_.cluster.changes.until(has_run, platform::boot_now() + access_end_limit);
    if (ended && is_in_charge()) co_return finding_;
    co_return api::diagnose(std::nullopt, cause_id::secrets,
                            "the rotation of the cluster's secrets has not finished yet",
                            "repld completes it in the background.");
}

std::vector<std::string> access_keeper::removal_steps() const {
    const host_secrets& own = context_.secrets.current();
    std::vector<std::string> steps;
    if (own.key_origin() == api::secret_origin::generated)
        steps.emplace_back("rotate the cluster key");
    if (own.password_origin() == api::secret_origin::generated)
        steps.push_back(fmt::format("rotate the password of role \"{}\"",
                                    context_.host.conninfo.remote_role()));
    return steps;
}

std::vector<std::string> access_keeper::removal_advice() const {
    const host_secrets& own = context_.secrets.current();
    std::vector<std::string> advice;
    if (own.key() && own.key_origin() != api::secret_origin::generated)
        advice.emplace_back(
            "a removed host keeps a valid cluster key, because repld rotates only a key that it is "
            "known to have generated; run \"replctl cluster key\"");
    if (own.password_origin() != api::secret_origin::generated)
        advice.push_back(fmt::format(
            "a removed host can still log in as role \"{}\", because repld rotates only a password "
            "that it is known to have generated; run \"replctl cluster password\"{}",
            context_.host.conninfo.remote_role(),
            own.password() ? "" : ", or revoke that host's own credentials"));
    return advice;
}

}  // namespace repld
