// The leader's answers to a node that joins: `join.begin`, `join.finish`. A member that joins again
// has moved (loops/entry.cpp); a new host may take the place of one that is gone for good.
#include "checks/own_facts.hpp"
#include "checks/own_reach.hpp"
#include "checks/server_checks.hpp"
#include "commands/names.hpp"
#include "commands/table.hpp"
#include "config/endpoint.hpp"
#include "core/admission.hpp"
#include "membership/moved_member.hpp"
#include "operations/join/join_history.hpp"
#include "operations/rejoin/clone.hpp"
#include "platform/boottime.hpp"
#include "postgres/server/server_files.hpp"
#include "postgres/server/slot_consumer.hpp"
#include "protocol/state_codec.hpp"
#include "runtime/node_parts.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

constexpr duration leave_limit = std::chrono::seconds(25);
constexpr duration consumer_answer_limit = std::chrono::seconds(5);
constexpr duration history_limit = std::chrono::seconds(5);

// If the disk does not answer, the earlier timelines are left out.
task<postgres::server_history> history_on_disk(postgres::local_server& server,
                                               timeline_id timeline) {
    using switches = std::vector<postgres::timeline_switch>;
    postgres::server_history found{timeline, {}};
    if (timeline <= 1) co_return found;
    std::function<result<switches>()> read = [data = server.settings().data_directory, timeline] {
        return postgres::timeline_history(data, timeline);
    };
    auto lines = co_await server.read_disk(std::move(read), history_limit);
    if (lines) found.earlier = std::move(*lines);
    co_return found;
}

// The member that `asking` replaces, 0 for none. Error: why it cannot become a member.
result<node_id> place_for(const node_parts& here, const member& asking, bool replaces) {
    const auto conflict = membership_conflict(*here.state(), asking);
    if (!conflict) return node_id{0};
    const member* before = replaces ? predecessor_of(*here.state(), asking) : nullptr;
    if (before == nullptr) return *conflict;
    cluster_state rest = *here.state();
    std::erase_if(rest.members, [&](const member& m) { return m.id == before->id; });
    if (const auto other = membership_conflict(rest, asking)) return *other;
    const std::string cannot = "cannot replace \"" + before->name + "\"";
    if (before->id == here.config.node.id)
        return error{errc::refused, cannot, "It is the primary.",
                     "Switch over to another node first."};
    if (link_to(here, before->id).ok)
        return error{errc::refused, cannot, "Its repld answers at " + before->address + ".",
                     "A host that lives leaves by \"replctl node leave\". Otherwise stop repld and "
                     "PostgreSQL there for good."};
    return before->id;
}

// A server that still streams would take the slot from its successor. That of a dead host does so
// in name only, until its connection times out.
task<result<void>> empty_place(node_parts& here, node_id id, bool dry_run) {
    const std::string slot = postgres::slot_name(id);
    const auto consumer =
        co_await postgres::ask_slot_consumer(here.server->server(), slot, consumer_answer_limit);
    if (!consumer) co_return consumer.error();
    if (*consumer == postgres::slot_consumer::lives)
        co_return error{errc::refused, "cannot replace " + here.quoted_name(id),
                        "Its PostgreSQL still streams.", "Stop it there for good."};
    if (*consumer == postgres::slot_consumer::none || dry_run) co_return result<void>{};
    co_return co_await postgres::end_slot_consumer(here.server->server(), slot, look_limit);
}

// Removes a member as `standby unregister` does: first its vote, then the member itself (R22).
// Nobody listens to that installation if it comes back (R24).
task<result<void>> clear_place(node_parts& here, node_id id) {
    here.tell({severity::notice, "", here.quoted_name(id) + " makes place for another host", {}});
    remove_member order{id, false};
    const auto begun = co_await here.core.request(order, commit_limit);
    if (!begun) co_return begun;
    const boot_time deadline = platform::boot_now() + leave_limit;
    while (here.state()->find(id) != nullptr && platform::boot_now() < deadline && here.leads()) {
        co_await here.changes.next(deadline);
    }
    if (here.state()->find(id) == nullptr) co_return result<void>{};
    co_return error{errc::timed_out, here.quoted_name(id) + " is still a member",
                    "Its removal is agreed and goes on as soon as neither a vote nor a synchronous "
                    "commit depends on it.",
                    "Join again then."};
}

// The name of the key as it goes over the wire. It reveals nothing about the key.
std::string name_of(const std::optional<net::cluster_key>& key) {
    return key ? key->identity() : std::string();
}

// This check comes before the copy: a member with a refused certificate gets no links. A member
// without a certificate is reached by the key.
result<void> check_shown_at_joining(const node_parts& here, const member& asking,
                                    const json& args) {
    const std::string shown = args.value("certificate", std::string());
    if (here.proofs.certificate() && shown.empty() && !here.proofs.secrets().key())
        return error{errc::refused, "this host has no certificate",
                     "The cluster has no key, only certificates.",
                     "Set peer.cert_file, peer.private_key_file and peer.ca_file."};
    if (!here.proofs.certificate() || shown.empty()) return {};
    const auto at = config::parse_endpoint(asking.address);
    return net::check_certificate(*here.proofs.certificate(), shown, asking.name,
                                  at ? at->host : std::string());
}

}  // namespace

task<json> join_begin(node_parts& here, command_call call) {
    auto asking = protocol::decode_member(call.args.at("member"));
    if (!asking) co_return refuse(asking.error());
    if (const auto old = here.why_too_old(call.args.value("knows_upgrades", false)))
        co_return refuse(*old);
    const auto place = place_for(here, *asking, call.args.value("replace_member", false));
    if (!place) co_return refuse(place.error());
    if (!here.core.core().view().writable)
        co_return refuse({errc::unreachable, "the primary is not writable at present", "",
                          "Try again in a moment."});
    const bool dry_run = call.args.value("dry_run", false);
    if (const auto known = check_shown_at_joining(here, *asking, call.args); !known)
        co_return refuse(known.error());
    if (*place != 0)
        if (const auto empty = co_await empty_place(here, *place, dry_run); !empty)
            co_return refuse(empty.error());
    std::optional<node_id> upstream;
    if (call.args.contains("upstream")) {
        const auto wished =
            upstream_called(*here.state(), call.args["upstream"].get<std::string>());
        if (!wished) co_return refuse(wished.error());
        if (const auto conflict = wish_conflict(*here.state(), asking->id, *wished))
            co_return refuse(*conflict);
        upstream = *wished;
    }
    const auto& writes_at = here.server->last().core.position;
    const timeline_id timeline = writes_at ? writes_at->timeline : here.state()->last_timeline();
    const auto history = co_await history_on_disk(here.server->server(), timeline);
    const member self = here.own_member();
    const member* known = here.state()->find(asking->id);
    json result = {{"cluster", here.state()->cluster},
                   {"system_identifier", here.state()->system_identifier},
                   {"leader", self.name},
                   {"leader_id", self.id},
                   {"leader_address", self.address},
                   {"member", known != nullptr && known->identity == asking->identity},
                   {"conninfo", self.conninfo},
                   {"history", history_of(history, here.state()->timelines)},
                   {"key", dry_run ? std::string() : here.proofs.secrets().key_hex()},
                   {"key_name", name_of(here.proofs.secrets().key())}};
    if (here.proofs.certificate())
        result["certificate"] = here.proofs.certificate()->texts.certificate;
    if (const auto from = call.args.value("from", std::string()); !from.empty()) {
        auto source = co_await conninfo_to_copy(here, from);
        if (!source) co_return refuse(source.error());
        result["source"] = from;
        result["source_conninfo"] = here.state()->find(from)->conninfo;
    }
    if (upstream) result["upstream"] = *upstream;
    if (here.state()->upgraded) result["data_identifier"] = here.state()->data_identifier();
    if (asking->role == node_role::data) {
        const json facts = co_await own_facts(here);
        if (facts.contains("copied")) result["copied_settings"] = facts["copied"];
        if (const auto closed = why_no_copy(facts); closed && !result.contains("source"))
            result["no_copy"] = {{"text", closed->text}, {"hint", closed->hint}};
    }
    // The last step, after every check has passed.
    if (asking->role == node_role::data && !dry_run) {
        const auto slots = co_await here.slots.make_for(asking->id, asking->identity);
        if (!slots) co_return refuse(slots.error());
    }
    // A witness never connects to PostgreSQL.
    const auto password = here.proofs.secrets().password();
    if (password && !dry_run && asking->role == node_role::data) {
        result["password"] = *password;
        result["role"] = here.conninfo.remote_role();
    }
    co_return answer(std::move(result));
}

task<json> join_cancel(node_parts& here, command_call call) {
    const auto asking = protocol::decode_member(call.args.at("member"));
    if (!asking) co_return refuse(asking.error());
    const auto dropped = co_await here.slots.drop_for(asking->id, asking->identity);
    if (!dropped) co_return refuse(dropped.error());
    co_return answer(json::object());
}

task<json> join_finish(node_parts& here, command_call call) {
    auto asking = protocol::decode_member(call.args.at("member"));
    if (!asking) co_return refuse(asking.error());
    const auto place = place_for(here, *asking, call.args.value("replace_member", false));
    if (!place) co_return refuse(place.error());
    if (*place != 0)
        if (const auto cleared = co_await clear_place(here, *place); !cleared)
            co_return refuse(cleared.error());
    if (const member* known = here.state()->find(asking->id)) {
        const auto why = co_await why_not_moved(here, *known, *asking);
        if (why) co_return refuse(*why);
    }
    add_member add;
    add.added = *asking;
    const auto added = co_await here.core.request(std::move(add), commit_limit);
    if (!added) co_return refuse(added.error());
    here.slots.has_joined(asking->id);
    co_return answer({{"version", here.state()->version}});
}

}  // namespace repld
