#include "commands/dispatch.hpp"

#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <array>

#include "commands/request_rights.hpp"
#include "commands/table.hpp"
#include "protocol/state_codec.hpp"
#include "runtime/node_parts.hpp"

namespace repld {

namespace {

constexpr duration name_limit = std::chrono::seconds(1);
constexpr duration first_check_patience = std::chrono::seconds(3);
constexpr duration start_patience = std::chrono::seconds(10);

// No argument needs more, except a certificate chain. One limit here keeps every command's parsing,
// comparing, quoting and logging short, on the event loop that renews the lease.
constexpr std::size_t argument_bytes_max = std::size_t{64} * 1024;

std::optional<error> why_too_long(const json& value, const std::string& name) {
    const std::size_t size = value.is_string() ? value.get_ref<const std::string&>().size() : 0;
    if (std::max(size, name.size()) > argument_bytes_max)
        return error{errc::usage, "argument \"" + name.substr(0, 64) + "\" is too long",
                     "It has " + std::to_string(std::max(size, name.size())) +
                         " bytes; the limit is " + std::to_string(argument_bytes_max) + "."};
    if (!value.is_structured()) return std::nullopt;
    for (auto it = value.begin(); it != value.end(); ++it)
        if (auto why = why_too_long(*it, value.is_object() ? it.key() : name)) return why;
    return std::nullopt;
}

error forbidden(const std::string& command, const net::request_origin& origin,
                const cluster_state* known) {
    const bool stranger = origin.from == net::request_origin::channel::peer && known != nullptr;
    if (stranger && known->find(origin.node) == nullptr)
        return {errc::refused, "node " + std::to_string(origin.node) + " is not a member",
                "Only members may ask for \"" + command + "\".",
                "Type it on a member, or join with \"replctl node join\"."};
    return {errc::refused, "unknown or forbidden request \"" + command + "\""};
}

// A removed node can still send requests for a while. They are refused.
error no_member_here(config::node_role role) {
    const std::string verb = role == config::node_role::witness ? "witness" : "node";
    return {errc::refused, "this node is not a member of the cluster any more", "",
            "Type it on a member, or join with \"replctl " + verb + " join\"."};
}

// The name of an operating system user; may block (NSS), so it runs beside the loop.
std::string user_name(uid_t id) {
    std::array<char, 4096> buffer{};
    passwd entry{};
    passwd* found = nullptr;
    if (getpwuid_r(id, &entry, buffer.data(), buffer.size(), &found) == 0 && found != nullptr)
        return found->pw_name;
    return "uid " + std::to_string(id);
}

// "ann@n1": the kernel's word on the other end of the socket, and the node where it was typed. A
// user that cannot be looked up in time keeps the number.
task<std::string> name_of_asker(node_parts& here, std::uint32_t user) {
    std::function<result<std::string>()> look = [user] { return user_name(user); };
    const auto found = co_await here.names.run(std::move(look), name_limit);
    const std::string name = found.value_or("uid " + std::to_string(user));
    co_return name + "@" + here.config.node.name;
}

// Looked at here, where the token was made; the leader may be another node.
std::optional<error> why_not_by_token(local_node& here, const net::request_origin& origin,
                                      const command_entry& row, const json& args) {
    const auto asking = protocol::decode_member(args.at("member"));
    if (!asking) return asking.error();
    const member* known = here.state()->find(asking->id);
    if (known != nullptr && known->identity == asking->identity) return std::nullopt;
    if (!takes_token(row.spec, args)) return std::nullopt;
    if (here.proofs.tokens().use(origin.psk_identity, asking->identity, asking->id,
                                 platform::boot_now()))
        return std::nullopt;
    return error{errc::refused, "this join token has been used, or has expired",
                 "It admits one node, once.", "Make one for each host."};
}

// A daemon that was just started may not know the leader yet, or will lead again in a moment.
task<void> wait_for_leader_after_start(local_node& here) {
    const auto known = [&here] { return here.leader() != 0 || here.stopped; };
    co_await here.changes.until(known, here.process.started + start_patience);
}

// The socket opens before the core runs and before the first check of the server has ended.
task<void> wait_for_first_check(local_node& here) {
    const auto checked = [&here] {
        return !here.server || here.server->last().core.state != server_state::none || here.stopped;
    };
    co_await here.changes.until(checked, here.process.started + first_check_patience);
}

bool is_read_only(const command_entry& row, const json& args) {
    return row.is_read_only != nullptr && row.is_read_only(args);
}

// Completes a person's request: it gets the name of its author, and is refused if this node may not
// pass it on. Reading a setting needs neither.
task<std::optional<error>> prepare_typed(node_parts& here, const command_entry& row,
                                         std::uint32_t user, json& args) {
    if (is_read_only(row, args)) co_return std::nullopt;
    const bool needs_others =
        row.spec.allows(api::caller::member) || row.spec.needs == api::condition::admitted;
    if (needs_others && !here.is_member()) co_return no_member_here(here.config.node.role);
    if (row.spec.needs == api::condition::led) co_await wait_for_leader_after_start(here);
    // Filled in by the daemon of the node where the command was typed, never by the person.
    std::string by = co_await name_of_asker(here, user);
    args["by"] = std::move(by);
    args.erase("forwarded");
    co_return std::nullopt;
}

// Other hosts have no business with one that is in no cluster.
bool is_asked_apart(const node_parts& here, const command_entry& row,
                    const net::request_origin& origin) {
    return row.spec.needs == api::condition::anywhere &&
           origin.from == net::request_origin::channel::local &&
           !here.core.core().durable().in_cluster();
}

// `node leave --if-needed`, repeated on the node that left. No leader would listen to it.
bool has_left_already(const node_parts& here, const command_entry& row, const json& args) {
    if (std::string_view(row.spec.name) != "node leave" || !args.value("if_needed", false))
        return false;
    const auto node = args.value("node", here.config.node.name);
    return here.core.core().durable().has_left() && !args.value("forwarded", false) &&
           (node == here.config.node.name || node == std::to_string(here.id()));
}

task<json> run_command(node_parts& here, const command_entry& row, json args,
                       net::request_origin origin, net::progress_sink progress) {
    if (has_left_already(here, row, args))
        co_return already_done({{"node", here.config.node.name}}, "this node has already left");
    if (is_asked_apart(here, row, origin)) {
        std::string by = co_await name_of_asker(here, origin.user_id);
        args["by"] = std::move(by);
    } else if (row.spec.needs != api::condition::none) {
        if (here.state() == nullptr) co_return refuse(here.not_in_a_cluster());
        if (origin.from == net::request_origin::channel::local) {
            const auto why = co_await prepare_typed(here, row, origin.user_id, args);
            if (why) co_return refuse(*why);
        }
        if (has_token_only(origin))
            if (const auto why = why_not_by_token(here, origin, row, args)) co_return refuse(*why);
        if (row.prepare)
            if (const auto why = row.prepare(args)) co_return refuse(*why);
        if (row.spec.runs_on == api::place::leader && !is_read_only(row, args) && !here.leads()) {
            const duration limit =
                row.spec.limit + std::chrono::seconds(args.value("wait_seconds", std::int64_t{0}));
            co_return co_await here.ask_leader(row.spec.name, std::move(args), std::move(progress),
                                               limit);
        }
    }
    request_context call;
    if (args.is_object()) {
        if (row.spec.needs != api::condition::none) call.by = args.value("by", std::string());
        call.forwarded = args.value("forwarded", false);
    }
    call.arguments = args.is_null() ? json::object() : std::move(args);
    call.from = origin.node;
    call.progress = std::move(progress);
    co_return co_await row.run(std::move(call));
}

}  // namespace

task<json> answer_request(node_parts& here, json request, net::request_origin origin,
                          net::progress_sink progress) {
    if (const auto why = why_too_long(request, "request")) co_return refuse(*why);
    const std::string name = request.is_object() ? request.value("command", std::string()) : "";
    json args = json::object();
    if (request.is_object() && request.contains("args")) args = std::move(request["args"]);
    const command_entry* const row = here.commands.find(name);
    if (row == nullptr && origin.from == net::request_origin::channel::local) {
        if (here.state() == nullptr) co_return refuse(here.not_in_a_cluster());
        co_return refuse({errc::usage, "unknown request \"" + name + "\""});
    }
    if (row == nullptr || !may_ask(origin, row->spec, here.state()))
        co_return refuse(forbidden(name, origin, here.state()));
    if (origin.from == net::request_origin::channel::local && !row->spec.immediate)
        co_await wait_for_first_check(here);
    std::string wrong;
    try {
        co_return co_await run_command(here, *row, std::move(args), std::move(origin),
                                       std::move(progress));
    } catch (const invalid_arguments& e) {
        wrong = e.detail;
    } catch (const json::exception& e) {
        wrong = e.what();  // an argument of the wrong kind
    }
    co_return refuse({errc::usage, "invalid arguments of \"" + name + "\"", wrong});
}

}  // namespace repld
