#include "node/commands/dispatch.hpp"

#include <pwd.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <array>

#include "core/utf8.hpp"
#include "node/commands/request_rights.hpp"

namespace repld {

namespace {

using request_channel = net::request_origin::channel;

constexpr duration user_lookup_limit = std::chrono::seconds(1);
constexpr duration first_check_patience = std::chrono::seconds(3);
constexpr duration first_leader_patience = std::chrono::seconds(10);

// No argument needs more, except a certificate chain. One limit here keeps every command's parsing,
// comparing, quoting and logging short, on the event loop that renews the lease.
constexpr std::size_t argument_bytes_max = std::size_t{64} * 1024;

std::optional<error> why_too_long(const json& value, const std::string& name) {
    const std::size_t size =
        std::max(name.size(), value.is_string() ? value.get_ref<const std::string&>().size() : 0);
    if (size > argument_bytes_max)
        return error{errc::usage, fmt::format("argument \"{}\" is too long", utf8_head(name, 64)),
                     fmt::format("It has {} bytes; the limit is {}.", size, argument_bytes_max)};
    if (!value.is_structured()) return std::nullopt;
    for (auto it = value.begin(); it != value.end(); ++it)
        if (auto why = why_too_long(*it, value.is_object() ? it.key() : name)) return why;
    return std::nullopt;
}

error forbidden(const std::string& command, const net::request_origin& origin,
                const cluster_state* known) {
    if (origin.from == request_channel::peer && known != nullptr &&
        known->find(origin.node) == nullptr)
        return {errc::refused, fmt::format("node {} is not a member", origin.node),
                fmt::format("Only members may run \"{}\".", command),
                "Run the command on a member, or join with \"replctl node join ADDRESS\"."};
    return {errc::refused, fmt::format("unknown or forbidden request \"{}\"", command)};
}

// May block (NSS).
std::optional<std::string> user_name(uid_t id) {
    std::array<char, 4096> buffer{};
    passwd entry{};
    passwd* found = nullptr;
    if (getpwuid_r(id, &entry, buffer.data(), buffer.size(), &found) != 0 || found == nullptr)
        return std::nullopt;
    return found->pw_name;
}

bool is_read_only(const command_entry& command, const json& arguments) {
    return command.is_read_only != nullptr && command.is_read_only(arguments);
}

// A daemon resumes its predecessor's lease, or has just been elected and still promotes its server.
bool is_taking_office(const cluster_service& cluster) {
    constexpr duration usual_promotion = std::chrono::seconds(3);
    const node_view view = cluster.view();
    return view.taking_over ||
           (cluster.leads() && !view.writable && view.leading_for < usual_promotion);
}

}  // namespace

dispatcher::dispatcher(const command_table& table, const node_services& services,
                       token_check use_token)
    : table_(table),
      cluster_(services.cluster),
      peers_(services.peers),
      host_(services.host),
      server_(services.server),
      use_token_(std::move(use_token)),
      user_lookup_(async::disk_worker::last_limit, host_.process.shared_threads) {}

// "ann@n1": the user at the other end of the socket according to the kernel, and this node.
task<std::string> dispatcher::operator_name(std::uint32_t user) {
    const std::string by_number = fmt::format("uid {}", user);
    std::function<result<std::string>()> lookup = [user, by_number] {
        return user_name(user).value_or(by_number);
    };
    const auto found = co_await user_lookup_.run(std::move(lookup), user_lookup_limit);
    co_return fmt::format("{}@{}", found.value_or(by_number), host_.config.node.name);
}

// Checked here, where the token was made; the leader may be another node.
result<void> dispatcher::check_token(const command_entry& command, const json& arguments,
                                     const net::request_origin& origin) const {
    const auto joiner = api::decode<member>(arguments.at("member"));
    if (!joiner) throw invalid_arguments{joiner.error().detail};
    const member* known = cluster_.find(joiner->id);
    const bool is_member = known != nullptr && known->identity == joiner->identity;
    const bool consumes = !is_member && takes_token(command.spec, arguments);
    if (use_token_(origin.psk_identity, consumes ? &*joiner : nullptr)) return {};
    return error{errc::refused, "the join token has already been used or has expired",
                 "A token admits only one node.",
                 is_member ? "This host has already been admitted. Its join completes as soon as "
                             "the members can reach its peer.advertise address."
                           : "Run \"replctl cluster token\" again for each host."};
}

// Enforces the condition of a command that needs a cluster, and names the operator.
task<result<void>> dispatcher::admit(const command_entry& command, json& arguments,
                                     const net::request_origin& origin, std::string by) {
    const api::command_spec& spec = command.spec;
    if (cluster_.state() == nullptr) co_return cluster_.not_in_a_cluster();
    if (has_token_only(origin)) co_return check_token(command, arguments, origin);
    if (origin.from != request_channel::local || is_read_only(command, arguments))
        co_return result<void>();
    // The other nodes would not answer a node that has been removed. One that was down at the time
    // has only their word for it, which must not bar the commands that recover a cluster.
    const bool admitted_only = spec.needs == api::condition::admitted;
    if (cluster_.is_member() ? admitted_only && cluster_.view().removed
                             : admitted_only || spec.allows(api::caller::member))
        co_return error{errc::refused, "this node is no longer a member of the cluster", "",
                        fmt::format("Run the command on a member, or join with \"replctl {} join "
                                    "ADDRESS\" and a new token.",
                                    server_ == nullptr ? "witness" : "node")};
    // A daemon that has just started may not know the leader yet, or will lead again in a moment.
    const auto led = [this] { return cluster_.leader() != 0 || host_.stopped(); };
    if (spec.needs == api::condition::led)
        co_await cluster_.changes.until(led, host_.process.started + first_leader_patience);
    // Set by the daemon of the node where the command was typed, never by the operator.
    if (by.empty()) by = co_await operator_name(origin.user_id);
    arguments["by"] = std::move(by);
    arguments.erase("forwarded");
    co_return result<void>();
}

task<json> dispatcher::run(const command_entry& command, json arguments, net::request_origin origin,
                           std::string by, net::progress_sink progress) {
    const api::command_spec& spec = command.spec;
    const bool local = origin.from == request_channel::local;
    if (local && command.answer_early)
        if (auto early = command.answer_early(arguments)) co_return std::move(*early);
    std::shared_ptr<void> state_kept;
    if (spec.needs == api::condition::anywhere && local && !cluster_.durable().in_cluster()) {
        if (by.empty()) by = co_await operator_name(origin.user_id);
        arguments["by"] = std::move(by);
    } else if (spec.needs != api::condition::none) {
        state_kept = cluster_.keep_state();
        if (!state_kept) co_return api::encode_failure(cluster_.not_in_a_cluster());
        const auto admitted = co_await admit(command, arguments, origin, std::move(by));
        if (!admitted) co_return api::encode_failure(admitted.error());
        if (command.prepare)
            if (const auto why = command.prepare(arguments)) co_return api::encode_failure(*why);
        const bool for_leader =
            spec.runs_on == api::place::leader && !is_read_only(command, arguments);
        const auto settled = [this] { return !is_taking_office(cluster_) || host_.stopped(); };
        if (for_leader)
            co_await cluster_.changes.until(settled, platform::boot_now() + first_leader_patience);
        if (for_leader && !cluster_.leads()) {
            const duration limit =
                spec.limit + std::chrono::seconds(arguments.value("wait_seconds", std::int64_t{0}));
            co_return co_await peers_.ask_leader(spec.name, std::move(arguments),
                                                 std::move(progress), limit);
        }
    }
    request_context call{.from = origin.node, .progress = std::move(progress)};
    if (spec.needs != api::condition::none) {
        call.by = arguments.value("by", std::string());
        call.forwarded = arguments.value("forwarded", false);
    }
    call.arguments = std::move(arguments);
    co_return co_await command.run(std::move(call));
}

task<json> dispatcher::answer(json request, net::request_origin origin,
                              net::progress_sink progress) {
    return dispatch(std::move(request), std::move(origin), {}, std::move(progress));
}

task<json> dispatcher::answer_for(std::string by, std::string command, json arguments,
                                  net::progress_sink progress) {
    net::request_origin origin;
    origin.from = request_channel::local;
    json request = {{"command", std::move(command)}, {"args", std::move(arguments)}};
    return dispatch(std::move(request), std::move(origin), std::move(by), std::move(progress));
}

task<json> dispatcher::dispatch(json request, net::request_origin origin, std::string by,
                                net::progress_sink progress) {
    if (const auto why = why_too_long(request, "request")) co_return api::encode_failure(*why);
    if (!request.is_object()) request = json::object();
    const std::string name = request.value("command", std::string());
    json arguments = request["args"].is_null() ? json::object() : std::move(request["args"]);
    const bool local = origin.from == request_channel::local;
    const command_entry* const command = table_.find(name);
    if (command == nullptr && local)
        co_return api::encode_failure(
            cluster_.state() == nullptr
                ? cluster_.not_in_a_cluster()
                : error{errc::usage, fmt::format("unknown request \"{}\"", name)});
    if (command == nullptr || !may_ask(origin, command->spec, cluster_.state()))
        co_return api::encode_failure(forbidden(name, origin, cluster_.state()));
    // The socket opens before the core runs and before the first check of the server has ended.
    const auto checked = [this] {
        return server_ == nullptr || server_->last().core.state != server_state::none ||
               host_.stopped();
    };
    if (local && !command->spec.immediate)
        co_await cluster_.changes.until(checked, host_.process.started + first_check_patience);
    error wrong{errc::usage, fmt::format("invalid arguments for \"{}\"", name)};
    try {
        co_return co_await run(*command, std::move(arguments), std::move(origin), std::move(by),
                               std::move(progress));
    } catch (const invalid_arguments& e) {
        wrong.detail = e.detail;
    } catch (const json::exception& e) {
        wrong.detail = e.what();
    }
    co_return api::encode_failure(wrong);
}

}  // namespace repld
