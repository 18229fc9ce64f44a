// One run: hosts, the network between them, the faults that befall them and the checkers that
// watch. Everything happens in one order of true time, decided by the schedule and its seed alone.
//
// Member functions live in one file per room: world.cpp (the loop, the ability to act), setup.cpp,
// daemon.cpp, disk.cpp, network.cpp, guard.cpp, server.cpp (start, stop, promotion), streaming.cpp,
// commits.cpp, archive.cpp, observe.cpp, tasks.cpp and tasks_*.cpp (the core's requests to
// PostgreSQL), faults.cpp, machines.cpp, people.cpp, check_*.cpp, story.cpp.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "check_register.hpp"
#include "host.hpp"
#include "network.hpp"

namespace repld::sim {

// After which a start of PostgreSQL counts as failed.
inline constexpr duration start_limit = std::chrono::seconds(20);

// A request of a person on its way to a daemon.
struct operation {
    decltype(operator_request::what) what;
    node_id at = 0;  // 0: the leader
    std::string text;
    unsigned tries = 0;
    unsigned tries_max = 8;
    bool fences = false;  // the old primary, before each try
    bool answered = false;
    std::uint8_t clones = 0;  // add_node: host index + 1 that is cloned first
    bool cloned = false;
    wal_origin origin{};
    const fault* drill = nullptr;  // comes before the join
    duration given_at{};
};

// Orders of a task to a server that are not carried out yet: they take effect even if the task
// ends.
struct statement {
    enum class kind { set_upstream, set_names, promote };
    kind what = kind::set_upstream;
    node_id upstream = 0;
    bool under_own_name = true;
    names_setting names{};
    timeline_id timeline = 0;
    std::uint32_t slow_of = nothing;  // the daemon that sent it, if it waits for the disk
};

class world {
public:
    world(const schedule& what, recording kept);
    outcome run();  // begin() and finish()
    // The cluster is set up, and the schedule's first moment has come.
    void begin();
    outcome finish();

private:
    friend class script;

    // --- world.cpp
    void push(happening kind, duration at, std::uint8_t host = 0, std::uint32_t slot = 0,
              std::uint32_t serial = 0);
    void loop(duration until);
    void dispatch(const entry& e);
    void dispatch_daemon(const entry& e, host& h);
    void dispatch_guard(const entry& e, host& h);
    void dispatch_server(const entry& e, host& h);
    [[nodiscard]] bool is_stopped(const entry& e, const host& h) const;
    void release_stalled(host& h);
    [[nodiscard]] bool weak(weakness w) const {
        return what_.weaknesses.test(static_cast<std::size_t>(w));
    }
    [[nodiscard]] boot_time clock(const host& h) const { return h.clock.at(now_); }
    [[nodiscard]] duration since_start() const { return now_ - origin_; }
    [[nodiscard]] host* machine_of(node_id id);  // the original
    void find(checker by, std::string text);
    void note_decisions(const host& h, const std::vector<action>& actions);
    void fold(std::uint64_t value);
    template <class Action>
    void each_machine(node_id id, Action&& act) {
        for (host& h : hosts_)
            if (h.id == id) act(h);
    }

    // --- setup.cpp
    void build_hosts();
    void start_hosts();
    void make_cluster();
    [[nodiscard]] member member_of(const host& h) const;

    // --- daemon.cpp
    void start_daemon(host& h);
    void judge_roll_back(host& h);
    void end_daemon(host& h, bool first_write_arrives);
    void feed(host& h, const event& e);
    void after_step(host& h);
    void perform(host& h, std::vector<action> actions);
    void tick_is_due(host& h, const entry& e);
    void stop_kindly(host& h, duration back_after);
    void shut_down(host& h, duration back_after);
    void power_down(host& h);
    void answered(host& h, const reply& r);
    void run_fence(host& h, const run_fence_command& order);

    // --- disk.cpp
    void write_state(host& h, persist p);
    void begin_write(host& h);
    void state_written(host& h, const entry& e);
    void place_state(host& h);
    void crash_disk(host& h, bool write_arrives);
    void keep_moment(host& h);
    void put_back(host& h, duration then, bool with_data);

    // --- network.cpp (world's part)
    void send_message(host& from, send s);
    void message_arrives(host& to, const entry& e);
    void check_answer(host& h, const message& body);
    void note_round(host& to, const message& body);

    // --- slowness.cpp
    void slow_down(const fault& f);
    [[nodiscard]] duration draw_up_to(duration most);
    [[nodiscard]] duration fsyncs(const host& h, int count);
    [[nodiscard]] duration round_trip(const host& a, const host& b);
    void measure_links(host& h);
    void check_steady(const host& h, const action& a);

    // --- guard.cpp
    void order_guard(host& h, const guard_order& order);
    void guard_reads(host& h, const guard_order& order);
    void answer_order(host& h, std::uint64_t order, bool ok, const char* reason);
    void start_guard(host& h);
    void end_guard(host& h);
    void set_alarm(host& h);
    void guard_alarm(host& h, const entry& e);
    void guard_notices_jump(host& h);
    void guard_kills(host& h, const entry& e);
    void guard_verifies(host& h, const entry& e);

    // --- server.cpp
    void kill_server(host& h);
    void start_server(host& h);
    void server_up(host& h, const entry& e);
    void boot_server(host& h);
    void begin_promotion(host& h, timeline_id number, bool by_hand);
    void promotion_done(host& h, const entry& e);
    void begin_fast_stop(host& h);
    void stop_goes_on(host& h, const entry& e);
    void server_stopped(host& h);
    void crash_backend(host& h);
    void crash_postmaster(host& h, duration survivor);
    void becomes_writable(host& h);
    [[nodiscard]] bool holds_lease(const host& h) const;
    [[nodiscard]] bool hung(const host& h) const { return now_ < h.pg.hung_until; }

    // --- streaming.cpp
    void connect_later(host& h, duration after);
    void connects(host& h, const entry& e);
    [[nodiscard]] bool can_follow(const host& up, host& down);
    void pump(std::uint32_t stream);
    void pump_all(host& up);
    void stream_data(const entry& e);
    void stream_reply(const entry& e);
    void close_stream(std::uint32_t stream);
    void close_streams(host& h);
    void break_streams_later(host& h);
    void end_receiver(host& h);
    void change_upstream(host& h, node_id upstream, bool under_own_name);
    void apply_upstream(host& h);
    [[nodiscard]] bool streams_from(const host& h, node_id upstream) const;
    [[nodiscard]] duration stream_delay(const host& from, const host& to);
    [[nodiscard]] duration sender_timeout() const;
    [[nodiscard]] bool wal_linked(const host& a, const host& b) const;

    // --- commits.cpp
    void client_writes(host& h, const entry& e);
    void acknowledge(host& h, lsn commit);
    void release_waiting(host& h, lsn up_to);
    void walsender_releases(host& up, const wal_stream& s);
    void set_names(host& h, const names_setting& names);
    void set_owners_list(node_id standby);
    void reload(host& h);
    void reads_settings(host& h, const entry& e);
    void checkpointer_reads(host& h);

    // --- archive.cpp
    void begins_to_archive(host& h);
    void archives(host& h, const entry& e);
    void archiver_works(host& h);
    void keep_archive(host& h);
    [[nodiscard]] std::optional<std::string> why_not_restorable(const host& leader) const;

    // --- foreign_wal.cpp, drills.cpp, gaps.cpp
    [[nodiscard]] bool archive_is_up() const { return now_ >= archive_.down_until; }
    void begin_archive(const fault& f);
    [[nodiscard]] std::optional<bool> is_taken(host& h, const promote_server& t);
    void audit_archive(host& h);
    void avoid_archive(host& h);
    void read_archive(host& h);
    void compare_wal(host& h);
    void excuse_unnoticed();
    void begin_drill(host& h, const fault& f);
    bool drill_goes_on(operation& o, host& h);
    [[nodiscard]] bool may_skip(const host& h) const;
    [[nodiscard]] bool withholds_name(const host& h) const;
    void see_gap(host& h, server_observation& seen) const;
    void check_stream_name(host& h);

    // --- damaged_wal.cpp
    void damage_wal(host& h, const fault& f);
    [[nodiscard]] bool is_damaged(const host& h) const;
    void cut_at_damage(host& h);
    bool falls_short(host& h, const promote_server& t);
    void note_confirmation(const host& h, lsn commit);
    void excuse_damage();
    void check_evidence_kept(const host& h);
    void accept_lost_wal();
    [[nodiscard]] bool confirmed_wal_is_gone(const cluster_state& value) const;

    // --- observe.cpp
    void look_soon(host& h, duration after);
    void looks(host& h, const entry& e);
    void has_seen(host& h, const entry& e);
    [[nodiscard]] server_observation look_at(host& h);
    [[nodiscard]] std::optional<wal_position> position_of(host& h);

    // --- tasks.cpp
    void begin_task(host& h, const run_server_task& t);
    void end_task(host& h);
    void task_goes_on(host& h, const entry& e);
    void finish_task(host& h, bool ok, std::string text,
                     std::optional<wal_position> position = std::nullopt, bool untouched = false,
                     std::uint64_t salvaged = 0);
    void time_out(host& h, const std::string& text);
    [[nodiscard]] bool awaits_disk(host& h);
    void next_stage(host& h, int stage, duration after);
    void send_statement(host& h, statement s);
    void statement_works(host& h, const entry& e);
    void leave_ghost(host& h);
    void go_on(host& h, const freeze_server& t);
    void go_on(host& h, const fence_server& t);
    void go_on(host& h, const start_standby& t);
    void go_on(host& h, const restart_server& t);
    void go_on(host& h, const promote_server& t);
    void go_on(host& h, const follow_upstream& t);
    void go_on(host& h, const rejoin_server& t);
    void go_on(host& h, const set_commit_rule& t);
    void go_on(host& h, const catch_up& t);
    void go_on(host& h, const salvage_wal& t);
    void go_on(host& h, const checkpoint_server& t);
    void go_on(host& h, const stop_server& t);
    void go_on(host& h, const seal_server& t);
    void go_on(host& h, const verify_wal& t);
    // features.cpp
    void feature_asks(host& h, const entry& e);
    void go_on(host& h, const shut_down_server& t);
    void go_on(host& h, const start_primary& task);
    void go_on(host& h, const lend_server& task);
    // quirks.cpp
    void begin_quirk(host& h, quirk which, duration end);
    void see_quirks(const host& h, server_observation& seen) const;
    [[nodiscard]] bool has_quirk(const host& h, quirk which) const;
    bool fails_to_detach(host& h);
    [[nodiscard]] bool quirk_prevents_stream(const host& up, const host& down) const;
    // check_servers.cpp
    [[nodiscard]] bool may_start(const host& h) const;
    void check_start(const host& h);
    void check_repointing(const host& pointed);
    void check_rejoined();
    void freeze(host& h, int then);
    [[nodiscard]] const host* salvage_source(const host& h, const salvage_wal& t);
    bool copy_from(host& h, node_id source);  // the end of a rewind or clone
    void note_repair(host& h, const rejoin_server& t, bool cloned);
    [[nodiscard]] bool needs_clone(const host& h, const host& source) const;
    [[nodiscard]] host* running_primary(node_id id, const host& seen_from);
    [[nodiscard]] bool settings_in_effect(const host& h, std::uint32_t version) const;

    // --- faults.cpp, machines.cpp
    void fault_begins(std::uint32_t index);
    void fault_ends(std::uint32_t index);
    void begin_network(const fault& f, std::uint32_t index);
    void begin_process(const fault& f);
    void begin_machine(const fault& f);
    void begin_disk(const fault& f);
    void begin_server(const fault& f);
    void begin_people(const fault& f);
    void change_links(const fault& f, int by);
    void flap(std::uint32_t index);
    void toggle_link(std::uint32_t index);
    void kill_daemon(host& h, duration back_after);
    void pause_machine(host& h, duration until, bool clock_stands_still);
    void machine_resumes(host& h);
    void machine_off(host& h, duration back_after);
    void machine_on(host& h);
    void copy_machine(host& h);
    void calm_down();
    [[nodiscard]] duration end_of(const fault& f) const;

    // --- people.cpp
    void ask(operation o, duration after = {});
    void person_tries(std::uint32_t index);
    bool enter_for_joining(operation& o);
    bool clone_for_joining(operation& o, host& spare);
    [[nodiscard]] const host* source_for_joining(const host& spare) const;
    void help_those_given_up();
    void resume_after_calm();
    void force_resume(node_id at);
    void fence_by_person(node_id at);

    // --- disasters.cpp
    void lose_hosts(const fault& f);
    // members.cpp
    void set_attribute(const fault& f, bool on);
    void stop_drained(const fault& f);
    void restore_attributes();
    [[nodiscard]] const member* changed_member() const;
    void begin_outage(const fault& f);
    void end_outage();
    [[nodiscard]] bool has_usable_data(const host& h) const;
    void follow_recommendation();
    void carry_out(const remedy& advised);
    void order(host& h, decltype(operator_request::what) what, std::string text);
    void boot_lost_hosts();
    void look_for_exit();
    [[nodiscard]] std::optional<std::string> why_no_single_primary() const;
    void check_era(const host& h, const durable_state& before);
    void check_rejoin(const host& h);
    [[nodiscard]] bool is_waived(checker by) const;

    // --- check_leases.cpp, check_writes.cpp, check_sync.cpp, check_cascade.cpp, check_healed.cpp
    void check_leases();
    [[nodiscard]] bool is_excused(host& h);
    void check_acknowledged(host& h, lsn commit);
    void check_hold(host& h);
    void check_promotion(host& h);
    void check_contained(const host& h, const char* when);
    void forget_what_is_gone();
    void check_loss(host& h, branch_id fresh);
    [[nodiscard]] std::uint64_t written_unheard() const;
    [[nodiscard]] bool could_have_given(const host& old) const;
    void check_rule(host& h, const commit_rule& rule);
    void check_number(const host& h, timeline_id number);
    void check_state_file(host& h, const durable_state& before);
    void check_sync_set();
    void check_cascade(const host& pointed);
    [[nodiscard]] std::optional<std::string> why_not_healthy();
    void look_at_health();
    [[nodiscard]] bool seems_paused() const;
    [[nodiscard]] bool went_by_hand(const host& h) const;
    [[nodiscard]] bool only_a_person_can_heal() const;

    // --- check_waits.cpp
    void expect(const fault& f, bool on);
    void check_commit_wait(const host& h);
    void check_second_copy(const host& h);

    // --- unlogged.cpp
    void fill_unlogged(bool must_survive);
    void open_unlogged(host& h);
    [[nodiscard]] bool keeps_unlogged(const host& h) const;
    [[nodiscard]] bool start_is_refused(host& h);

    // --- story.cpp
    void tell(const std::string& who, std::string text);
    void tell_note(const host& h, const note& n);
    [[nodiscard]] std::string place_text(const wal_place& p) const;

    const schedule& what_;
    recording kept_;
    const direction* direction_ = nullptr;
    outcome result_;
    bool ended_ = false;

    duration now_{};
    duration origin_{};  // moment 0 of the schedule
    bool calm_ = false;
    bool quiet_network_ = true;  // while the cluster is set up
    event_queue queue_;
    std::deque<host> hosts_;  // the copies last; references stay good
    network network_;
    random_stream people_{};
    random_stream wal_chance_{};
    random_stream pace_chance_{seed_of(what_.seed, purpose::pace)};

    slot_pool<std::pair<std::uint8_t, message_received>> messages_;   // with the sending machine
    slot_pool<std::pair<server_observation, std::uint32_t>> sights_;  // with daemon_room::changes
    slot_pool<guard_order> orders_;
    slot_pool<guard_done> guard_answers_;
    slot_pool<statement> statements_;
    slot_pool<run_fence_command> fences_;
    slot_pool<std::pair<std::uint32_t, lsn>> replies_;  // stream, flushed position
    std::vector<wal_stream> streams_;
    std::vector<std::uint32_t> free_streams_;
    wal_tree wal_;
    wal_archive archive_;
    std::deque<operation> operations_;
    std::vector<bool> fault_on_;
    std::vector<bool> flap_down_;

    // checkers
    register_watch register_;
    unsigned leading_ = 0;
    bool steady_ = false;
    node_id successor_ = 0;  // of the last release
    branch_id last_answered_branch_ = 0;
    bool protected_ = false;  // P2 holds at present
    bool copied_ = false;     // a copied host took part
    bool unnoticed_ = false;  // a state file went back and nobody could notice
    std::optional<duration> healthy_since_;
    std::uint64_t writes_seen_ = 0;
    duration last_write_seen_{};
    duration last_acknowledged_{};
    duration elected_at_ = never;  // for the first time since the last promotion
    duration restore_asked_{};
    std::optional<cluster_state> before_outage_;  // nothing: the cluster was not healthy then
    std::string ill_because_;
    duration resume_asked_{};
    unsigned resume_tries_ = 0;

    // check_waits.cpp
    std::optional<duration> longest_wait_;
    duration waits_judged_since_{};
    bool expects_copies_ = false;
    bool has_unlogged_ = false;
    bool expects_unlogged_ = false;

    // damaged_wal.cpp
    struct wal_cut {
        branch_id branch = 0;
        std::uint8_t host = 0;
        std::uint32_t daemon = 0;  // the serial of the one that had seen its standby at `seen`
        lsn seen{};
    };
    std::vector<wal_cut> cuts_;
    bool wal_went_back_ = false;
    duration accept_asked_{};

    // disasters.cpp
    bool operator_acts_ = false;
    bool loss_accepted_ = false;
    era_id forced_era_;  // all that the operator has started
    const fault* lost_boot_ = nullptr;
    std::uint64_t returned_ = 0;  // bit mask of the lost hosts that have booted
    std::optional<duration> boots_at_, reachable_at_;
    std::pair<remedy::step, node_id> advice_{};
    duration advice_since_{};
    std::map<std::string, std::string> last_told_;
};

}  // namespace repld::sim
