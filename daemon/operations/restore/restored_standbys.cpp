#include "operations/restore/restored_standbys.hpp"

#include "core/restored.hpp"
#include "operations/restore/restore_host.hpp"
#include "runtime/node_parts.hpp"

namespace repld {

namespace {

constexpr duration led_back_limit = std::chrono::hours(48);
constexpr duration led_back_interval = std::chrono::seconds(2);

bool follows(const node_parts& here, const member& m) {
    const node_status* const seen = here.board.find(m.id);
    return seen != nullptr && seen->streaming && seen->timeline == here.state()->last_timeline();
}

task<void> clone_standby(node_parts& here, node_id standby, std::string by) {
    json request = {{"command", "node rejoin"}, {"args", {{"allow", "clone"}, {"by", by}}}};
    const auto reply = co_await here.mesh.call(standby, std::move(request), led_back_limit, {});
    const auto done = reply ? outcome_of(*reply) : result<void>(reply.error());
    if (!done)
        here.log.info(here.quoted_name(standby) + " does not follow yet: " + done.error().message +
                      " " + done.error().detail);
}

// True if every standby is settled.
task<bool> lead_each_back(node_parts& here, std::string by) {
    bool settled = true;
    const std::vector<member> members = here.state()->members;
    for (const member& m : members) {
        if (here.stopped || !here.leads()) break;
        if (m.role != node_role::data || m.id == here.id() || follows(here, m)) continue;
        if (here.state()->settings.rejoin == rejoin_policy::follow) continue;
        settled = false;
        if (may_clone(*here.state(), here.board.find(m.id))) co_await clone_standby(here, m.id, by);
    }
    co_return settled;
}

}  // namespace

result<void> outcome_of(const json& reply) {
    if (reply.value("exit_code", 0) == 0) return {};
    const json e = reply.value("error", json::object());
    return error{errc::refused, e.value("message", std::string("refused")),
                 e.value("detail", std::string()), e.value("hint", std::string())};
}

standby_fate fate_of(rejoin_policy allowed, const restore_target& target, const node_status* seen) {
    const bool known = seen != nullptr && seen->receive.valid();
    const bool by_position = target.is == restore_target::kind::position;
    const bool same_history = known && (target.timeline == 0 || target.timeline == seen->timeline);
    if (same_history && by_position && seen->receive <= target.position) return standby_fate::stays;
    if (allowed == rejoin_policy::follow) return standby_fate::by_person;
    // A standby that streams has all WAL of the primary.
    return known && (by_position || seen->streaming) ? standby_fate::cloned : standby_fate::perhaps;
}

bool may_clone(const cluster_state& known, const node_status* seen) {
    if (seen == nullptr || !seen->receive.valid()) return false;
    return known.settings.rejoin != rejoin_policy::follow &&
           left_by_restore(known, {seen->timeline, seen->receive});
}

bool has_led_back(const led_back_view& v) {
    // Another leader was a standby that followed. A person decides about the other standbys.
    if (v.leader != 0 && v.leader != v.self) return true;
    return v.settled && v.leads;
}

task<void> lead_standbys_back(node_parts& here, restore_note note) {
    if (here.restores->leads_back) co_return;
    here.restores->leads_back = true;
    asio::steady_timer pause(here.loop);
    for (;;) {
        const bool settled = co_await lead_each_back(here, note.by);
        if (here.stopped) co_return;
        const led_back_view now{here.id(), here.leader(), here.leads(), settled};
        if (has_led_back(now)) break;
        pause.expires_after(led_back_interval);
        co_await pause.async_wait(as_result);
    }
    here.restores->leads_back = false;
    // A later restore may have begun while a standby was away.
    const auto left = co_await here.restores->note();
    if (!left || !left->has_value() || (*left)->at != restore_note::step::following) co_return;
    const auto dropped = co_await here.restores->drop();
    if (!dropped) here.log.warning("files of the restore are left: " + dropped.error().message);
}

}  // namespace repld
