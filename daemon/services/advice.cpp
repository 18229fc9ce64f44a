#include "services/advice.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <boost/algorithm/string/replace.hpp>
#include <nlohmann/json.hpp>

#include "core/ranking.hpp"
#include "services/verdicts.hpp"

namespace repld {

namespace {

bool may_refuse_sessions(const std::optional<api::obstacles>& obstacles) {
    using enum api::obstacle_cause;
    return obstacles && std::ranges::any_of(*obstacles, [](const api::obstacle& each) {
               return each.cause == server_down || each.cause == starting ||
                      each.cause == not_responding || each.cause == disk_full ||
                      each.cause == damaged || each.cause == no_sessions;
           });
}

}  // namespace

advice_state advice_state_of(const cluster_service& cluster, const peer_service& peers) {
    if (cluster.state() == nullptr) return {};
    const cluster_state& state = *cluster.state();
    advice_state found{.paused = state.paused.has_value()};
    const node_status own = peers.own_status();
    std::vector<contender> able;
    std::size_t standbys = 0;
    for (const member& m : state.members) {
        const node_status* status = m.id == own.id ? &own : peers.status(m.id);
        const bool streams =
            status != nullptr && (m.id == own.id || peers.is_linked(m.id)) && status->streaming;
        if (status != nullptr && m.role == node_role::data &&
            may_refuse_sessions(m.id == state.leader ? status->commits : status->takeover))
            found.server_fails = true;
        if (m.role == node_role::data && m.id != state.leader) {
            ++standbys;
            found.standby_is_out = found.standby_is_out || !streams || m.drained;
        }
        if (!streams || status->upstream != state.leader) continue;
        if (state.sync && state.sync->members.contains(m.id)) found.indispensable.insert(m.name);
        if (agreed_obstacles(state, m.id).empty() && may_take_over(*status) &&
            !status->replay_paused && !status->is_unfit())
            able.push_back({.id = m.id,
                            .fit = status->takeover && !status->takeover->empty() ? fitness::unfit
                                                                                  : status->fit()});
    }
    found.has_spare = standbys == 0 || standbys > state.settings.synchronous;
    if (found.indispensable.size() > state.settings.synchronous) found.indispensable.clear();
    for (const contender& each : ranked(state, std::move(able)))
        found.successors.push_back(state.find(each.id)->name);
    return found;
}

std::string complete_advice(std::string hint, const std::string& node, const advice_state& state) {
    const auto extend = [&hint](std::string_view command, std::string_view options,
                                std::string_view remark) {
        boost::replace_all(hint, fmt::format(R"("replctl {}")", command),
                           fmt::format(R"("replctl {}{}"{})", command, options, remark));
    };
    constexpr std::string_view degraded = "commits lack a synchronous standby meanwhile";
    const std::string cost = fmt::format(" ({})", degraded);
    const std::string_view when = state.paused ? " (after the pause)" : "";
    if (!node.empty())
        boost::replace_all(hint, "\" on that node", fmt::format(R"(" on "{}")", node));
    for (const char* command : {"standby switchover", "standby switchover --force"}) {
        if (state.successors.empty())
            extend(command, " --to NODE", " (once a standby can take over)");
        else
            extend(command, " --to " + state.successors.front(), when);
    }
    for (const char* command : {"cluster restart", "cluster restart --pending"}) {
        if (state.paused)
            extend(command, "", when);
        else if (state.standby_is_out)
            extend(command, state.has_spare ? "" : " --allow-degraded",
                   " (once every standby streams and none is drained)");
        else if (state.server_fails && state.indispensable.empty())
            extend(command, "", " (once every server works again)");
        else if (state.server_fails)
            extend(command, " --allow-degraded",
                   fmt::format(" (once every server works again; {})", degraded));
        else if (!state.indispensable.empty())
            extend(command, " --allow-degraded", cost);
    }
    for (const std::string& standby : state.indispensable)
        for (const char* command : {"standby clone", "standby clone --discard"})
            boost::replace_all(
                hint, fmt::format(R"("replctl {}" on "{}")", command, standby),
                fmt::format(R"("replctl {} --force" on "{}"{})", command, standby, cost));
    return hint;
}

void complete_reply(nlohmann::json& reply, const advice_state& state) {
    for (std::vector<nlohmann::json*> pending{&reply}; !pending.empty();) {
        nlohmann::json& part = *pending.back();
        pending.pop_back();
        const auto about = part.find("node");
        const std::string node =
            about != part.end() && about->is_string() ? about->get<std::string>() : "";
        for (const auto& item : part.items()) {
            if (item.value().is_structured()) pending.push_back(&item.value());
            if (item.key() != "hint" && item.key() != "hints" && item.key() != "notices" &&
                item.key() != "sentences")
                continue;
            // A string iterates over itself.
            for (nlohmann::json& text : item.value())
                if (text.is_string()) text = complete_advice(text.get<std::string>(), node, state);
        }
    }
}

}  // namespace repld
