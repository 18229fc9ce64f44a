#include "text_forms.hpp"

#include <array>
#include <variant>

#include "core/message.hpp"

namespace repld::sim {

namespace {

using k = fault_kind;
using o = operand;
using m = amount_form;

constexpr std::array<fault_form, static_cast<std::size_t>(k::count_)> forms{{
    {k::cut_link, "cut_link", o::node, o::node, m::none, true},
    {k::cut_one_way, "cut_one_way", o::node, o::node, m::none, true},
    {k::cut_node, "cut_node", o::node, o::none, m::none, true},
    {k::partition, "partition", o::none, o::none, m::nodes, true},
    {k::flap_link, "flap_link", o::node, o::node, m::milliseconds, true},
    {k::slow_link, "slow_link", o::node, o::node, m::milliseconds, true},
    {k::storm, "storm", o::none, o::none, m::percent, true},
    {k::delay_kind, "delay_kind", o::any_node, o::message, m::milliseconds, true},
    {k::cut_stream, "cut_stream", o::node, o::node, m::none, true},
    {k::kill_daemon, "kill_daemon", o::node, o::none, m::milliseconds, false},
    {k::stop_daemon, "stop_daemon", o::node, o::none, m::milliseconds, false},
    {k::pause_daemon, "pause_daemon", o::node, o::none, m::none, true},
    {k::pause_guard, "pause_guard", o::node, o::none, m::none, true},
    {k::pause_both, "pause_both", o::node, o::none, m::none, true},
    {k::kill_guard, "kill_guard", o::node, o::none, m::milliseconds, false},
    {k::kill_both, "kill_both", o::node, o::none, m::milliseconds, false},
    {k::kill_postmaster, "kill_postmaster", o::node, o::none, m::milliseconds, false},
    {k::hang_postgres, "hang_postgres", o::node, o::none, m::none, true},
    {k::kill_backend, "kill_backend", o::node, o::none, m::none, false},
    {k::pause_machine, "pause_machine", o::node, o::none, m::none, true},
    {k::suspend_machine, "suspend_machine", o::node, o::none, m::none, true},
    {k::reboot, "reboot", o::node, o::none, m::milliseconds, false},
    {k::power_cut_all, "power_cut_all", o::none, o::none, m::milliseconds, false},
    {k::copy_host, "copy_host", o::node, o::none, m::none, true},
    {k::wall_jump, "wall_jump", o::node, o::none, m::milliseconds, false},
    {k::disk_fails, "disk_fails", o::node, o::none, m::none, true},
    {k::disk_slow, "disk_slow", o::node, o::none, m::milliseconds, true},
    {k::disk_lies, "disk_lies", o::node, o::none, m::none, false},
    {k::state_rolled_back, "state_rolled_back", o::node, o::none, m::milliseconds, false},
    {k::host_restored, "host_restored", o::node, o::none, m::milliseconds, false},
    {k::state_corrupt, "state_corrupt", o::node, o::none, m::none, true},
    {k::disk_full, "disk_full", o::node, o::none, m::none, true},
    {k::pause_replay, "pause_replay", o::node, o::none, m::none, true},
    {k::slow_promotion, "slow_promotion", o::node, o::none, m::milliseconds, true},
    {k::failing_promotion, "failing_promotion", o::node, o::none, m::none, true},
    {k::slow_reload, "slow_reload", o::node, o::none, m::milliseconds, true},
    {k::slow_stop, "slow_stop", o::node, o::none, m::none, true},
    {k::promote_by_hand, "promote_by_hand", o::node, o::none, m::none, false},
    {k::start_by_hand, "start_by_hand", o::node, o::none, m::none, false},
    {k::set_lease, "set_lease", o::none, o::none, m::milliseconds, false},
    {k::set_synchronous, "set_synchronous", o::none, o::strict, m::number, false},
    {k::add_node, "add_node", o::node, o::none, m::none, false},
    {k::remove_node, "remove_node", o::node, o::none, m::none, false},
    {k::choose_voter, "choose_voter", o::node, o::none, m::vote, false},
    {k::pause_cluster, "pause_cluster", o::none, o::none, m::milliseconds, false},
    {k::resume_cluster, "resume_cluster", o::none, o::none, m::none, false},
    {k::resume_by_force, "resume_by_force", o::node, o::none, m::none, false},
    {k::switchover, "switchover", o::node, o::none, m::none, false},
    {k::fence_command, "fence_command", o::node, o::works, m::none, false},
    {k::choose_upstream, "choose_upstream", o::node, o::upstream, m::none, false},
    {k::lose_hosts, "lose_hosts", o::none, o::none, m::nodes, false},
    {k::lost_hosts_boot, "lost_hosts_boot", o::none, o::none, m::milliseconds, true},
    {k::drain_node, "drain_node", o::node, o::none, m::none, true},
    {k::stop_drained, "stop_drained", o::node, o::none, m::none, false},
    {k::demote_node, "demote_node", o::node, o::none, m::none, true},
    {k::exclude_node, "exclude_node", o::node, o::none, m::none, true},
    {k::move_node, "move_node", o::node, o::node, m::none, true},
    {k::outage, "outage", o::none, o::none, m::nodes, true},
    {k::shut_down, "shut_down", o::node, o::none, m::milliseconds, true},
    {k::restore_archives, "restore_archives", o::none, o::none, m::none, false},
    {k::features_ask, "features_ask", o::node, o::none, m::none, true},
    {k::server_quirk, "server_quirk", o::node, o::none, m::number, true},
    {k::archive_down, "archive_down", o::none, o::none, m::none, true},
    {k::twin_archives, "twin_archives", o::none, o::none, m::number, false},
    {k::archive_purged, "archive_purged", o::none, o::none, m::number, false},
    {k::drill, "drill", o::node, o::none, m::number, true},
    {k::torn_record, "torn_record", o::node, o::none, m::none, false},
    {k::repairs_diverge, "repairs_diverge", o::node, o::none, m::number, false},
    {k::far_host, "far_host", o::node, o::none, m::milliseconds, true},
    {k::slow_fsync, "slow_fsync", o::node, o::none, m::milliseconds, true},
    {k::expect_steady, "expect_steady", o::none, o::none, m::none, false},
    {k::damage_wal, "damage_wal", o::node, o::none, m::milliseconds, true},
    {k::narrow_stream, "narrow_stream", o::node, o::none, m::number, true},
    {k::owners_list, "owners_list", o::node, o::none, m::none, false},
    {k::expect_commits, "expect_commits", o::none, o::none, m::milliseconds, true},
    {k::expect_copies, "expect_copies", o::none, o::none, m::none, true},
    {k::unlogged_rows, "unlogged_rows", o::none, o::none, m::number, false},
}};

constexpr bool in_order() {
    for (std::size_t i = 0; i < forms.size(); ++i)
        if (static_cast<std::size_t>(forms[i].kind) != i) return false;
    return true;
}
static_assert(in_order(), "one row per fault_kind, in its order");

constexpr std::array<std::string_view, std::variant_size_v<message>> names{
    "prevote_request", "prevote_answer",    "prepare",         "promise_answer",
    "accept",          "heartbeat",         "grant_answer",    "release",
    "fenced",          "handover_question", "handover_answer", "readmit_request",
    "readmit_answer",  "upstream_question", "upstream_answer", "postmaster_lost",
    "era_notice"};

template <std::size_t Index, class Message>
constexpr bool is_at = std::is_same_v<std::variant_alternative_t<Index, message>, Message>;
static_assert(is_at<2, prepare> && is_at<5, heartbeat> && is_at<7, release> && is_at<8, fenced> &&
                  is_at<12, readmit_answer> && is_at<15, postmaster_lost>,
              "message_names follows the alternatives of message");

}  // namespace

std::span<const fault_form> fault_forms() {
    return forms;
}

const fault_form& form_of(fault_kind kind) {
    return forms.at(static_cast<std::size_t>(kind));
}

std::span<const std::string_view> message_names() {
    return names;
}

}  // namespace repld::sim
