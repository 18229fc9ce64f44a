// Faults as sentences, for stories.
#include "core/units.hpp"
#include "schedule.hpp"
#include "text_forms.hpp"

namespace repld::sim {

namespace {

std::string ms_text(std::int64_t amount) {
    const std::string text = format_duration(std::chrono::milliseconds(std::abs(amount)));
    return amount < 0 ? "-" + text : text;
}

std::string node(node_id id) {
    return "n" + std::to_string(id);
}

std::string nodes(std::int64_t mask) {
    std::string text;
    for (node_id id = 1; id < 63; ++id)
        if ((mask >> (id - 1) & 1) != 0) text += (text.empty() ? "" : ", ") + node(id);
    return text;
}

std::string network(const fault& f) {
    const std::string a = node(f.a);
    const std::string b = node(f.b);
    switch (f.kind) {
        case fault_kind::cut_link: return "the link between " + a + " and " + b + " is cut";
        case fault_kind::cut_one_way: return "nothing from " + a + " reaches " + b;
        case fault_kind::cut_node: return a + " is cut off from everybody";
        case fault_kind::partition:
            return "a partition separates " + nodes(f.amount) + " from the others";
        case fault_kind::flap_link:
            return "the link between " + a + " and " + b + " goes down and up every " +
                   ms_text(f.amount);
        case fault_kind::slow_link:
            return "messages from " + a + " to " + b + " take up to " + ms_text(f.amount) + " more";
        case fault_kind::storm:
            return "a storm on the network: " + std::to_string(f.amount) +
                   "% of the messages are lost, others late or twice";
        case fault_kind::delay_kind:
            return "every " + std::string(message_names()[f.b]) + " from " +
                   (f.a == 0 ? "anybody" : a) + " takes " + ms_text(f.amount) + " more";
        case fault_kind::cut_stream:
            return "WAL does not flow between " + a + " and " + b + "; the daemons hear each other";
        default: return "";
    }
}

std::string processes(const fault& f) {
    const std::string a = node(f.a);
    switch (f.kind) {
        case fault_kind::kill_daemon:
            return "the daemon of " + a + " is killed; a new one starts after " + ms_text(f.amount);
        case fault_kind::stop_daemon:
            return "the daemon of " + a + " is stopped in order; a new one starts after " +
                   ms_text(f.amount);
        case fault_kind::pause_daemon: return "the daemon of " + a + " hangs";
        case fault_kind::pause_guard: return "the guard of " + a + " hangs";
        case fault_kind::pause_both: return "daemon and guard of " + a + " hang";
        case fault_kind::kill_guard:
            return "the guard of " + a + " is killed; a new one starts after " + ms_text(f.amount);
        case fault_kind::kill_both:
            return "daemon and guard of " + a + " are killed; new ones start after " +
                   ms_text(f.amount);
        case fault_kind::kill_postmaster:
            return "the postmaster of " + a + " is killed; a busy backend lives up to " +
                   ms_text(f.amount) + " longer";
        case fault_kind::hang_postgres: return "PostgreSQL of " + a + " hangs";
        case fault_kind::kill_backend:
            return "a backend of " + a + " crashes; PostgreSQL recovers by itself";
        default: return "";
    }
}

std::string machines(const fault& f) {
    const std::string a = node(f.a);
    switch (f.kind) {
        case fault_kind::pause_machine:
            return "the machine of " + a + " is paused; its CLOCK_BOOTTIME stands still";
        case fault_kind::suspend_machine: return "the machine of " + a + " is suspended";
        case fault_kind::shut_down: return a + " shuts down; it is back after " + ms_text(f.amount);
        case fault_kind::restore_archives: return "a test restore archives its timeline";
        case fault_kind::features_ask: return "the features of " + a + " ask for changes";
        case fault_kind::server_quirk:
            return "PostgreSQL on " + a + " gets quirk " + std::to_string(f.amount);
        case fault_kind::reboot: return a + " reboots; it is back after " + ms_text(f.amount);
        case fault_kind::power_cut_all:
            return "a power cut of all hosts; they come back within " + ms_text(f.amount);
        case fault_kind::copy_host:
            return "a copy of the machine of " + a + " is started beside it";
        case fault_kind::wall_jump:
            return "the wall clock of " + a + " jumps by " + ms_text(f.amount);
        case fault_kind::far_host: return "round trips to " + a + " take " + ms_text(f.amount);
        case fault_kind::slow_fsync: return "an fsync on " + a + " takes " + ms_text(f.amount);
        case fault_kind::expect_steady: return "a healthy primary must keep its lease";
        case fault_kind::narrow_stream:
            return a + " receives at most " + std::to_string(f.amount) + " kB of WAL a second";
        case fault_kind::owners_list: return "the primary's own list makes commits wait for " + a;
        case fault_kind::expect_commits: return "no commit may wait for " + ms_text(f.amount);
        case fault_kind::expect_copies: return "a standby must confirm every commit";
        case fault_kind::unlogged_rows: return "unlogged tables hold rows";
        case fault_kind::disk_fails: return "writes to the state file of " + a + " fail";
        case fault_kind::disk_slow:
            return "writes to the state file of " + a + " take " + ms_text(f.amount);
        case fault_kind::disk_lies:
            return "the machine of " + a + " crashes in the middle of a write of the state file";
        case fault_kind::state_rolled_back:
            return "the daemon of " + a + " restarts with its state file of " + ms_text(f.amount) +
                   " ago";
        case fault_kind::host_restored:
            return a + " is restored, state file and data directory, from a backup of " +
                   ms_text(f.amount) + " ago";
        case fault_kind::state_corrupt: return "the state file of " + a + " becomes unreadable";
        case fault_kind::disk_full: return "the disk of " + a + " is full";
        default: return "";
    }
}

std::string servers(const fault& f) {
    const std::string a = node(f.a);
    switch (f.kind) {
        case fault_kind::pause_replay: return "replay is paused on " + a;
        case fault_kind::slow_promotion:
            return "a promotion of " + a + " would take " + ms_text(f.amount);
        case fault_kind::failing_promotion: return "a promotion of " + a + " would fail";
        case fault_kind::slow_reload:
            return "the processes of PostgreSQL on " + a + " read changed settings up to " +
                   ms_text(f.amount) + " late";
        case fault_kind::slow_stop: return "a fast stop of " + a + " would hang";
        case fault_kind::archive_down: return "the archive is unreachable";
        case fault_kind::twin_archives: return "an outside server archives segments";
        case fault_kind::archive_purged: return "foreign files are removed from the archive";
        case fault_kind::drill: return a + " leaves for a drill";
        case fault_kind::damage_wal:
            return "the WAL of " + a + " is damaged " + std::to_string(f.amount) +
                   " ms before its end";
        case fault_kind::torn_record: return "the timeline of " + a + " will end in a torn record";
        case fault_kind::repairs_diverge: return "clones of " + a + " will end diverged";
        case fault_kind::promote_by_hand: return "a person promotes " + a + " by hand";
        case fault_kind::start_by_hand: return "a person starts PostgreSQL of " + a + " by hand";
        default: return "";
    }
}

std::string people(const fault& f) {
    const std::string a = node(f.a);
    switch (f.kind) {
        case fault_kind::set_lease: return "a person sets lease_duration to " + ms_text(f.amount);
        case fault_kind::set_synchronous:
            return "a person sets synchronous to " + std::to_string(f.amount) +
                   (f.b != 0 ? ", strict" : "");
        case fault_kind::add_node: return "a person adds " + a;
        case fault_kind::remove_node: return "a person removes " + a;
        case fault_kind::choose_voter:
            return "a person says that " + a +
                   (f.amount == 0   ? " votes when the number of voters is odd with it"
                    : f.amount == 1 ? " always votes"
                                    : " never votes");
        case fault_kind::pause_cluster:
            return "a person pauses the cluster" +
                   (f.amount == 0 ? std::string() : " for at most " + ms_text(f.amount));
        case fault_kind::resume_cluster: return "a person resumes the cluster";
        case fault_kind::resume_by_force:
            return "a person, who has fenced the old primary, resumes the cluster on " + a +
                   " by force";
        case fault_kind::switchover: return "a person asks for a switchover to " + a;
        case fault_kind::fence_command:
            return "from now on the fence_command of " + a + (f.b != 0 ? " works" : " fails");
        case fault_kind::drain_node: return "an operator drains " + a;
        case fault_kind::stop_drained:
            return "an operator stops PostgreSQL on " + a + ", if it is drained";
        case fault_kind::demote_node: return "an operator sets the priority of " + a + " to 0";
        case fault_kind::exclude_node: return "an operator makes " + a + " asynchronous";
        case fault_kind::move_node:
            return "an operator moves " + a + " to the location of " + node(f.b);
        case fault_kind::outage: return "several hosts lose power";
        case fault_kind::lose_hosts: return "hosts are lost for good";
        case fault_kind::lost_hosts_boot: return "lost hosts will boot after a forced quorum";
        case fault_kind::choose_upstream:
            return "a person wants " + a + " to stream from " +
                   (f.b == 0 ? std::string("the primary") : node(f.b));
        default: return "";
    }
}

}  // namespace

std::string sentence(const fault& f) {
    for (const auto room : {network, processes, machines, servers, people})
        if (std::string text = room(f); !text.empty()) return text;
    return name_of(f.kind);
}

}  // namespace repld::sim
