// Tasks of the core: one at a time, in stages; a newer one ends the older, but a statement that was
// sent is carried out all the same. The tasks themselves are in tasks_run.cpp (freeze, fence,
// start, promote, follow), tasks_sync.cpp (commit rule, catch up, switchover) and tasks_rejoin.cpp.
#include <variant>

#include "world.hpp"

namespace repld::sim {

using std::chrono::microseconds;
using std::chrono::milliseconds;

void world::begin_task(host& h, const run_server_task& t) {
    running_task& task = h.daemon.task;
    end_task(h);
    task.number = t.task;
    task.what = t.what;
    task.active = true;
    task.since = task.advanced_at = now_;
    task.allowance = h.daemon.core->speeds().for_own_disk();
    task.cloned = clone_origin::none;
    next_stage(h, 0, h.chance.between(microseconds(30), microseconds(300)));
}

void world::end_task(host& h) {
    h.daemon.task.active = false;
    ++h.daemon.task.serial;
    ++h.daemon.changes;
}

void world::next_stage(host& h, int stage, duration after) {
    running_task& task = h.daemon.task;
    task.stage = stage;
    push(happening::task_goes_on, now_ + after, h.index, h.daemon.serial, task.serial);
}

void world::task_goes_on(host& h, const entry& e) {
    if (e.serial != h.daemon.task.serial || e.slot != h.daemon.serial || !h.daemon.task.active)
        return;
    const server_task what = h.daemon.task.what;
    std::visit([&](const auto& t) { go_on(h, t); }, what);
}

void world::finish_task(host& h, bool ok, std::string text, std::optional<wal_position> position,
                        bool untouched, std::uint64_t salvaged) {
    server_task_done done{h.daemon.task.number, ok, std::move(text), position};
    done.untouched = untouched;
    done.salvaged = salvaged;
    done.cloned = h.daemon.task.cloned;
    done.keeps_unlogged = h.pg.is == condition::stopped && keeps_unlogged(h);
    end_task(h);
    feed(h, done);
}

void world::time_out(host& h, const std::string& text) {
    server_task_done done{h.daemon.task.number, false, text, std::nullopt};
    done.failure = error{errc::timed_out, text};
    end_task(h);
    feed(h, done);
}

// For this task's statement, or for one that an earlier task has left behind.
bool world::awaits_disk(host& h) {
    if (now_ > h.pg.alters_until) return false;
    next_stage(h, h.daemon.task.stage, milliseconds(20));
    return true;
}

void world::send_statement(host& h, statement s) {
    duration takes = h.chance.between(microseconds(200), milliseconds(2));
    const bool alters = s.what == statement::kind::set_upstream
                            ? s.upstream != h.pg.upstream
                            : s.what == statement::kind::set_names && s.names != h.pg.names;
    if (alters && h.fsync.at(now_) > duration::zero()) {
        takes += fsyncs(h, 5);
        h.pg.alters_until = now_ + takes;
        s.slow_of = h.daemon.serial;
    }
    push(happening::statement_works, now_ + takes, h.index, statements_.put(std::move(s)),
         h.pg.serial);
}

void world::statement_works(host& h, const entry& e) {
    const statement s = statements_.take(e.slot);
    const bool stale = e.serial == nothing;
    if ((e.serial != h.pg.serial && !stale) || !h.pg.runs()) return;
    if (s.slow_of != nothing && s.slow_of != h.daemon.serial) return;  // R31
    if (stale) tell(h.name, "a statement of its former daemon is carried out");
    switch (s.what) {
        case statement::kind::set_upstream:
            change_upstream(h, s.upstream, s.under_own_name);
            if (!stale) check_cascade(h);
            if (!stale) check_repointing(h);
            return;
        case statement::kind::set_names: return set_names(h, s.names);
        case statement::kind::promote: return begin_promotion(h, s.timeline, false);
    }
}

// Weakness old_daemon_survives: orders of the former instance come later.
void world::leave_ghost(host& h) {
    const running_task& task = h.daemon.task;
    if (!task.active) return;
    statement s;
    if (const auto* rule = std::get_if<set_commit_rule>(&task.what)) {
        s.what = statement::kind::set_names;
        s.names = setting_of(rule->rule);
    } else if (const auto* follow = std::get_if<follow_upstream>(&task.what)) {
        s.upstream = follow->upstream;
    } else if (const auto* catching = std::get_if<catch_up>(&task.what)) {
        s.upstream = catching->source;
        s.under_own_name = false;
    } else if (const auto* promote = std::get_if<promote_server>(&task.what)) {
        s.what = statement::kind::promote;
        s.timeline = promote->timeline;
    } else {
        return;
    }
    const duration later = h.chance.between(milliseconds(100), milliseconds(3000));
    push(happening::statement_works, now_ + later, h.index, statements_.put(std::move(s)), nothing);
}

host* world::running_primary(node_id id, const host& seen_from) {
    host* found = nullptr;
    each_machine(id, [&](host& candidate) {
        if (found == nullptr && candidate.pg.is == condition::primary && !hung(candidate) &&
            now_ >= candidate.paused_until && now_ >= candidate.suspended_until &&
            wal_linked(seen_from, candidate))
            found = &candidate;
    });
    return found;
}

}  // namespace repld::sim
