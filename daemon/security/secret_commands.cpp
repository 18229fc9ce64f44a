// Changes secrets while the cluster runs: `cluster password` and `cluster key`. The leader tells
// every node in steps. Each step leaves both secrets valid until all nodes have taken the next one.
// So a crash in between locks no node out, and the command can be typed again.
#include "checks/own_reach.hpp"
#include "checks/server_facts.hpp"
#include "commands/table.hpp"
#include "platform/boottime.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/client/silence.hpp"
#include "runtime/node_parts.hpp"
#include "schema/password.hpp"
#include "schema/role_password.hpp"
#include "services/gather.hpp"

namespace repld {

namespace {

constexpr duration step_limit = std::chrono::seconds(8);
constexpr duration statement_limit = std::chrono::seconds(10);

std::string failure_of(const result<json>& reply) {
    if (!reply) return reply.error().message;
    const json& why = member_of(*reply, "error");
    if (!why.is_object()) return {};
    const std::string detail = text_in(why, "detail");
    return text_in(why, "message") + (detail.empty() ? "" : ": " + detail);
}

// A step of a change, told by the leader. {"do", "role", "password"} or {"do", "key"}.
task<json> take_step(node_parts& here, json args, node_id from) {
    if (from != here.leader() && from != here.config.node.id)
        co_return refuse({errc::refused, "only the primary's node may change the secrets"});
    const auto what = args.value("do", std::string());
    const auto key = args.value("key", std::string());
    const auto role = args.value("role", std::string());
    const auto password = args.value("password", std::string());
    std::function<result<void>(host_secrets&)> change;
    if (what == "accept key") change = [key](host_secrets& s) { return s.accept_key(key); };
    if (what == "use key") change = [key](host_secrets& s) { return s.use_key(key); };
    if (what == "accept only") change = [key](host_secrets& s) { return s.accept_only(key); };
    if (what == "offer password")
        change = [role, password](host_secrets& s) { return s.offer_password(role, password); };
    if (what == "use password")
        change = [role, password](host_secrets& s) -> result<void> {
            if (s.password() == password) return {};
            if (auto offered = s.offer_password(role, password); !offered) return offered;
            return s.exchange_passwords(role);
        };
    if (!change) co_return refuse({errc::usage, "unknown change \"" + what + "\""});
    const auto done = co_await here.secret_changes.make(std::move(change));
    if (!done) co_return refuse(done.error());
    if (what == "use password") {
        co_await here.secret_changes.name_passfile();
        here.login.soon();
    }
    co_return answer(json::object());
}

task<result<json>> tell_secret(node_parts& here, node_id id, json step) {
    if (id == here.config.node.id) {
        json own = co_await take_step(here, std::move(step), id);
        co_return result<json>(std::move(own));
    }
    json request = {{"command", "node secrets"}, {"args", std::move(step)}};
    co_return co_await here.mesh.call(id, std::move(request), step_limit, {});
}

// One step on all of `nodes`. Returns the failures, by node.
task<std::map<node_id, std::string>> tell_secrets(node_parts& here, std::vector<node_id> nodes,
                                                  json step) {
    std::vector<task<result<json>>> work;
    work.reserve(nodes.size());
    for (const node_id id : nodes) work.push_back(tell_secret(here, id, step));
    const auto replies = co_await all_of(std::move(work));
    std::map<node_id, std::string> failed;
    for (std::size_t i = 0; i < nodes.size(); ++i)
        if (std::string why = failure_of(replies[i]); !why.empty()) failed[nodes[i]] = why;
    co_return failed;
}

error secrets_refused(const node_parts& here, const std::map<node_id, std::string>& failed,
                      std::string what) {
    error why{errc::refused, std::move(what)};
    for (const auto& [id, text] : failed)
        why.detail += (why.detail.empty() ? "" : "; ") + here.quoted_name(id) + ": " + text;
    why.hint = "Nothing was changed.";
    return why;
}

void tell_of_absent(const node_parts& here, const std::vector<node_id>& away, json& reply) {
    for (const node_id id : away)
        reply["notices"].push_back(here.quoted_name(id) +
                                   " does not answer; it asks for the new password by itself when "
                                   "it is back");
}

}  // namespace

task<json> api_node_secrets(node_parts& here, command_call call) {
    co_return co_await take_step(here, std::move(call.args), call.from);
}

// A node that was away asks for the present password.
task<json> api_cluster_secrets(node_parts& here, command_call call) {
    const member* asking = here.state()->find(call.from);
    if (asking != nullptr && asking->role != node_role::data)
        co_return refuse({errc::refused, "a witness does not get the replication password"});
    if (!here.leads() || !here.proofs.secrets().password())
        co_return refuse({errc::refused, "this node keeps no password for others"});
    co_return answer(
        {{"role", here.conninfo.remote_role()}, {"password", *here.proofs.secrets().password()}});
}

// {"password"} (left out: one is made), {"dry_run"}.
task<json> api_password(node_parts& here, command_call call) {
    std::string password = call.args.value("password", std::string());
    if (password.empty()) {
        auto made = schema::random_password();
        if (!made) co_return refuse(made.error());
        password = std::move(*made);
    }
    if (!is_fit_password(password))
        co_return refuse({errc::usage, "this password cannot be used",
                          "It has 1 to 200 bytes and no control characters."});
    if (!here.core.core().view().writable)
        co_return refuse({errc::unreachable, "the primary is not writable at present", "",
                          "Try again in a moment."});
    std::vector<node_id> nodes{here.config.node.id};
    std::vector<node_id> away;
    for (const member& m : here.state()->members) {
        if (m.role != node_role::data || m.id == here.config.node.id) continue;
        (link_to(here, m.id).ok ? nodes : away).push_back(m.id);
    }
    const std::string role = here.conninfo.remote_role();
    std::string told;
    for (const node_id id : nodes) told += (told.empty() ? "" : ", ") + here.quoted_name(id);
    const bool dry_run = call.args.value("dry_run", false);
    json result = {{"role", role}, {"dry_run", dry_run}};
    result["steps"] = {"the new password is kept beside the present one on " + told,
                       "ALTER ROLE on the primary", "the new one is used on " + told};
    if (dry_run) {
        result["text"] = "would change the password of role \"" + role + "\"";
        json reply = answer(std::move(result));
        tell_of_absent(here, away, reply);
        co_return reply;
    }
    json step = {{"do", "offer password"}, {"role", role}, {"password", password}};
    const auto refused = co_await tell_secrets(here, nodes, step);
    if (!refused.empty())
        co_return refuse(
            secrets_refused(here, refused, "not every node could take the new password"));
    const auto changed = co_await schema::change_role_password(here.conninfo.own_session(), role,
                                                               password, statement_limit);
    if (!changed) {
        error why = changed.error();
        why.hint =
            "Every node tries the new password when the present one is refused. Type the "
            "command again.";
        co_return refuse(why);
    }
    step["do"] = "use password";
    const auto late = co_await tell_secrets(here, nodes, std::move(step));
    here.tell(
        {severity::notice,
         "password_changed",
         call.args.value("by", std::string()) + " changed the password of role \"" + role + "\"",
         {}});
    result["text"] = "changed the password of role \"" + role + "\" on the primary and on " + told;
    json reply = answer(std::move(result));
    for (const auto& [id, why] : late) away.push_back(id);
    tell_of_absent(here, away, reply);
    co_return reply;
}

// {"dry_run"}. Links that are up stay up; new ones are made with the new key.
task<json> api_rotate_key(node_parts& here, command_call call) {
    std::vector<node_id> nodes;
    std::map<node_id, std::string> away;
    for (const member& m : here.state()->members) {
        nodes.push_back(m.id);
        if (m.id == here.config.node.id) continue;
        if (const tried link = link_to(here, m.id); !link.ok) away[m.id] = link.failure;
    }
    if (!away.empty()) {
        error why =
            secrets_refused(here, away, "every node has to answer while the key is changed");
        why.hint =
            "Bring it back, or take it out with \"replctl standby unregister\" (a witness: "
            "\"replctl witness unregister\"); its key would not work any more.";
        co_return refuse(why);
    }
    const bool dry_run = call.args.value("dry_run", false);
    json result = {{"dry_run", dry_run},
                   {"steps",
                    {"every node accepts the new key beside the present one",
                     "every node writes it to its key file and uses it",
                     "the former key is accepted no more"}}};
    result["text"] = dry_run ? "would change the cluster key" : "changed the cluster key";
    if (dry_run) co_return answer(std::move(result));
    std::string key = here.proofs.secrets().key_hex();
    // A change that was interrupted is finished with the key that the leader uses.
    if (key.empty() || !here.proofs.secrets().accepts_other_keys()) {
        auto made = new_key_hex();
        if (!made) co_return refuse(made.error());
        key = std::move(*made);
    }
    json step = {{"do", "accept key"}, {"key", key}};
    if (const auto refused = co_await tell_secrets(here, nodes, step); !refused.empty())
        co_return refuse(secrets_refused(here, refused, "not every node can take another key"));
    for (const char* what : {"use key", "accept only"}) {
        step["do"] = what;
        const auto failed = co_await tell_secrets(here, nodes, step);
        if (failed.empty()) continue;
        error why = secrets_refused(here, failed, "not every node has taken the new key yet");
        why.code = errc::needs_person;
        why.hint = "Both keys work until all have. Type the command again.";
        co_return refuse(why);
    }
    here.tell({severity::notice,
               "key_changed",
               call.args.value("by", std::string()) + " changed the cluster key",
               {}});
    co_return answer(std::move(result));
}

}  // namespace repld
