#include "report/explain/remedies.hpp"

#include <spdlog/fmt/fmt.h>

#include "api/names.hpp"
#include "core/sync_set.hpp"
#include "core/units.hpp"
#include "node/gather.hpp"
#include "protocol/state_codec.hpp"

namespace repld {

namespace {

using remedy_step = remedy::step;

constexpr duration survey_limit = std::chrono::seconds(1);

std::string member_name(const remedy& found, node_id id) {
    const member* m = found.newest->value.find(id);
    return m != nullptr ? m->name : fmt::to_string(id);
}

std::string member_names(const remedy& found, const node_set& ids) {
    return quoted_names(found.newest->value, ids);
}

std::string force_quorum_advice(const remedy& found, const node_reports& reports) {
    const std::string at = member_names(found, {found.at});
    const std::string command = command_of(found, reports);
    const auto& other_era = reports.at(found.at).other_era;
    if (other_era && includes(other_era->era, found.newest->value.era()))
        return fmt::format(
            "A quorum was forced without {0}. The side of \"{1}\" has newer data but is "
            "unreachable; bring it back if you can. Only if it is permanently lost, run \"{2}\" on "
            "{0}.",
            at, other_era->leader, command);
    if (other_era)
        return fmt::format(
            "A quorum was forced both here and on the side of \"{}\". To keep this side's data, "
            "run \"{}\" on {}; to keep the other side's, run \"replctl cluster force-quorum\" "
            "there. Then join the remaining hosts to the side that you kept.",
            other_era->leader, command, at);
    const std::string stop_first =
        found.stop.empty()
            ? ""
            : fmt::format("stop repld on {}, then ", member_names(found, found.stop));
    // Nodes that are only cut off from here may have elected a primary.
    return fmt::format(
        "Too few voters are available; bring {} back. Only if they are permanently lost, and "
        "certain not to be running a primary, {}run \"{}\" on {}.",
        found.lost.empty() ? "one" : member_names(found, found.lost), stop_first, command, at);
}

std::vector<std::string> describe_stranded(const remedy& found) {
    std::vector<std::string> lines;
    for (const auto& [id, bytes] : found.stranded) {
        const auto why = found.hindered.find(id);
        lines.push_back(fmt::format("{} holds {} of WAL that {} lacks, and cannot supply it now{}.",
                                    member_names(found, {id}), format_size(bytes),
                                    member_names(found, {found.at}),
                                    why != found.hindered.end() ? ": " + why->second : ""));
    }
    return lines;
}

constexpr const char* wait_for_stranded =
    "Wait for that server, or repair it. Only if it is beyond repair, give up its commits with "
    "\"replctl standby promote --accept-data-loss\".";

std::string advice_for(const remedy& found, const node_reports& reports, bool needs_token = false) {
    const std::string at = member_names(found, {found.at});
    const std::string command = command_of(found, reports, needs_token);
    switch (found.what) {
        case remedy_step::none: return {};
        case remedy_step::wait: return fmt::format("{} can be elected; no action is needed.", at);
        case remedy_step::no_usable_data:
            return "No reachable node has a standby that can be promoted. Start a data node, or "
                   "repair its PostgreSQL. If all data is lost, restore a backup with \"replctl "
                   "cluster restore --new-cluster NAME --to latest\".";
        case remedy_step::join:
            return fmt::format(
                "A quorum was forced without {0}, and \"{1}\" is now the primary. To rejoin the "
                "cluster, run \"{2}\" on {0}{3}. Writes that exist only here will be discarded; "
                "copy "
                "them first.",
                at, reports.at(found.at).other_era->leader, command,
                needs_token ? ", and paste a token from \"replctl cluster token\" on the primary"
                            : "");
        case remedy_step::resume:
            if (reports.at(found.at).leads_without_primary)
                return fmt::format(
                    "The primary is down. Start it with \"replctl node service --action start\", "
                    "or run \"{}\" on {} to allow a failover.",
                    command, at);
            return fmt::format("To allow an election, run \"{}\" on {}.", command, at);
        case remedy_step::resume_by_force:
            if (const cluster_state& state = found.newest->value;
                may_continue_alone(state) && state.sync->slack() == 0 && state.leader != found.at)
                return fmt::format(
                    "{0} may have acknowledged commits without a standby during the pause, so "
                    "bring it back if you can. Otherwise make sure that its PostgreSQL is stopped, "
                    "then run \"{1}\" on {2}; without the WAL of {0}, the promotion then needs "
                    "--accept-data-loss.",
                    member_names(found, {state.leader}), command, at);
            return fmt::format("Make sure that PostgreSQL on {} is stopped, then run \"{}\" on {}.",
                               member_names(found, {found.newest->value.leader}), command, at);
        case remedy_step::promote:
        case remedy_step::promote_by_force:
            if (found.known_loss > 0 && !found.may_have_more.empty())
                return fmt::format(
                    "To lose nothing, bring {} back. If that is impossible, run \"{}\" on {}.",
                    member_names(found, found.may_have_more), command, at);
            return fmt::format("To promote the best standby, run \"{}\" on {}.", command, at);
        case remedy_step::accept_data_loss:
            return fmt::format(
                "No reachable node is certain to have every acknowledged commit. If the other "
                "nodes cannot be brought back, run \"{}\" on {}.",
                command, at);
        case remedy_step::force_quorum: break;
    }
    return force_quorum_advice(found, reports);
}

}  // namespace

task<survey> survey_members(const cluster_service& cluster, peer_service& peers) {
    std::vector<node_id> asked;
    std::vector<task<api::reply<api::node_explanation>>> calls;
    for (const auto& link : peers.links()) {
        if (!link.up) continue;
        asked.push_back(link.peer);
        calls.push_back(peers.call(link.peer, api::node_explanation_request{}, survey_limit));
    }
    auto replies = co_await all_of(std::move(calls));
    survey found;
    for (std::size_t i = 0; i < asked.size(); ++i) {
        if (!replies[i]) continue;
        api::node_explanation& explanation = *replies[i];
        auto report = protocol::decode_report(explanation.report.value_or(json()));
        if (!report) continue;
        node_report& kept = found.reports[asked[i]] = std::move(*report);
        kept.lease_runs = kept.lease_runs || explanation.leads;
        explanation.report.reset();
        if (cluster.find(asked[i]) != nullptr)
            found.explanations[asked[i]] = std::move(explanation);
    }
    found.reports[cluster.id()] = cluster.core().report();
    co_return found;
}

std::string command_of(const remedy& found, const node_reports& reports, bool needs_token) {
    if (found.what != remedy_step::join) return api::remedy_command(found).value_or("");
    const member* self = found.newest->value.find(found.at);
    const std::string& address = reports.at(found.at).other_era->address;
    const char* token = needs_token ? " --token-file -" : "";
    if (self != nullptr && self->role == node_role::witness)
        return fmt::format("replctl witness join {}{}", address, token);
    return fmt::format("replctl node join {} --replace{}", address, token);
}

std::vector<std::string> describe_loss(const remedy& found) {
    const std::string at = member_names(found, {found.at});
    std::vector<std::string> lines;
    if (found.lacks_confirmed > 0)
        lines.push_back(fmt::format("{} lacks {} of WAL that synchronous standbys had confirmed.",
                                    at, format_size(found.lacks_confirmed)));
    else if (found.known_loss > 0)
        lines.push_back(fmt::format("{} is missing at least {} of WAL that the last primary wrote.",
                                    at, format_size(found.known_loss)));
    if (!found.may_have_more.empty())
        lines.push_back(fmt::format(
            "Commits that exist only on {} will be lost if {} is promoted, even if they were "
            "acknowledged.",
            member_names(found, found.may_have_more), at));
    if (const cluster_settings& settings = found.newest->value.settings;
        settings.strict && settings.synchronous > 0)
        lines.emplace_back(
            "Because strict is on, commits will block until enough standbys stream from the new "
            "primary.");
    return lines;
}

std::vector<std::string> describe(const remedy& found, const node_reports& reports,
                                  bool needs_token) {
    if (found.what == remedy_step::none) return {};
    std::vector<std::string> lines;
    if (found.what == remedy_step::wait && !found.stranded.empty()) {
        lines = describe_stranded(found);
        lines.emplace_back(wait_for_stranded);
        return lines;
    }
    if (found.what >= remedy_step::accept_data_loss || found.what == remedy_step::no_usable_data)
        for (const auto& [id, why] : found.hindered)
            lines.push_back(
                fmt::format("{} cannot take part in an election: {}. Wait for it or repair it "
                            "before you accept any data loss.",
                            member_names(found, {id}), why));
    lines.push_back(advice_for(found, reports, needs_token));
    if (found.what >= remedy_step::promote)
        for (std::string& line : describe_loss(found)) lines.push_back(std::move(line));
    return lines;
}

std::optional<error> why_promotion_fails(const remedy& needed, const node_reports& reports,
                                         const stand_for_election& order) {
    if (!needed.stranded.empty() && !order.accept_data_loss)
        return error{errc::refused, "cannot promote this node",
                     fmt::format("{}", fmt::join(describe_stranded(needed), " ")),
                     wait_for_stranded};
    const bool waiver_missing =
        needed.what == remedy_step::accept_data_loss && !order.accept_data_loss;
    // R54: a node that lacks what no reachable node has would ask for votes in vain.
    if (waiver_missing && needed.lacks_confirmed > 0 && !needed.must_reach.end.valid())
        return error{errc::refused, "cannot promote this node",
                     fmt::format("{}", fmt::join(describe_loss(needed), " ")),
                     advice_for(needed, reports)};
    if ((!waiver_missing && needed.what != remedy_step::force_quorum) || !needed.hindered.empty())
        return std::nullopt;
    // A node that answers and is ahead either wins, or supplies the missing WAL (R16).
    const auto answers = [&](node_id id) { return reports.contains(id); };
    if (waiver_missing &&
        std::any_of(needed.may_have_more.begin(), needed.may_have_more.end(), answers))
        return std::nullopt;
    const auto loss = describe_loss(needed);
    return error{errc::refused, "cannot promote this node",
                 waiver_missing ? fmt::format("{}", fmt::join(loss, " "))
                                : "A majority of the voters is unreachable.",
                 advice_for(needed, reports)};
}

std::optional<api::recommendation> recommendation_of(const remedy& found,
                                                     const node_reports& reports,
                                                     bool needs_token) {
    if (found.what == remedy_step::none) return std::nullopt;
    const auto names = [&](const node_set& ids) {
        std::vector<std::string> list;
        for (const node_id id : ids) list.push_back(member_name(found, id));
        return list;
    };
    const std::string command = command_of(found, reports, needs_token);
    node_set stranded;
    for (const auto& [id, bytes] : found.stranded) stranded.insert(id);
    return api::recommendation{.action = found.what,
                               .node = member_name(found, found.at),
                               .command = command.empty() ? std::nullopt : std::optional(command),
                               .lost = names(found.lost),
                               .stop_first = names(found.stop),
                               .may_have_more = names(found.may_have_more),
                               .known_loss_bytes = found.known_loss,
                               .stranded = names(stranded)};
}

}  // namespace repld
