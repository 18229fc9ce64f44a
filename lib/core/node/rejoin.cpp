#include "core/node/rejoin.hpp"

#include <spdlog/fmt/fmt.h>

namespace repld {

rejoin::rejoin(outbox& out, own_server& postgres)
    : out_(out), durable_(out.durable()), postgres_(postgres), server_(postgres.seen()) {}

// R25: on disk before the data directory is touched.
void rejoin::begin(rejoin_server what) {
    up_to_ = durable_.state()->last_timeline();
    what.avoids_backup = attempts().from_backup;
    voided_before_ = durable_.voided;
    postgres_.void_data();
    out_.change().rejoining = true;
    postgres_.run(std::move(what), out_.write());
}

// R25: during the copying the old server may have confirmed commits that the copy lacks. Its data
// are voided after the last of these, so that only WAL flushed by the copy counts for its
// readmission.
void rejoin::begin_afresh(rejoin_server what, bool starting) {
    if (server_.state == server_state::stopped && !starting) return begin(std::move(what));
    // One that is starting or does not answer may stream, and cannot be frozen.
    if (starting || server_.state != server_state::standby) return stop_for_clone(std::move(what));
    clone_next_ = clone_to_begin{postgres_.run(freeze_server{}), std::move(what)};
}

void rejoin::stop_for_clone(rejoin_server what) {
    const fence_server stop{out_.now() + std::chrono::milliseconds(400), "it is to be re-cloned"};
    clone_next_ = clone_to_begin{postgres_.run(stop), std::move(what), true};
}

void rejoin::frozen(const server_task_done& e) {
    rejoin_server what = std::move(clone_next_->what);
    if (!e.ok && !clone_next_->stops) return stop_for_clone(std::move(what));
    clone_next_.reset();
    postgres_.cut_off();
    if (e.ok) {
        return begin(std::move(what));
    }
    postgres_.explain(
        fmt::format("cannot rejoin: could not detach PostgreSQL from its upstream: {}", e.text));
    out_.say(severity::error, "rejoin_failed", postgres_.explanation());
    out_.put(observe_now{});
}

void rejoin::end() {
    if (!durable_.rejoining) return;
    out_.change().rejoining = false;
    out_.write();
}

repair_record rejoin::attempts() const {
    const timeline_id now = durable_.state() != nullptr ? durable_.state()->last_timeline() : 0;
    const bool counts =
        durable_.repairs && durable_.repairs->timeline == now && in_force(rule::repairs_bounded);
    return counts ? *durable_.repairs : repair_record{now};
}

bool rejoin::is_exhausted() const {
    constexpr unsigned repairs_max = 3;
    return attempts().from_member || attempts().completed >= repairs_max;
}

// Diverged data streams for a moment too, until recovery rejects the first record. With delayed
// replay, or WAL that cannot be compared, only a lasting stream tells.
void rejoin::look() {
    if (!durable_.repairs) return;
    const bool streams = server_.streaming && !postgres_.is_busy() && server_.position &&
                         server_.position->timeline == attempts().timeline;
    if (!streams) return streams_since_.reset();
    if (!streams_since_) streams_since_ = out_.now();
    if (server_.replays_stream || out_.now() - *streams_since_ >= std::chrono::seconds(30))
        start_over();
}

void rejoin::start_over() {
    if (!durable_.repairs) return;
    out_.change().repairs.reset();
    out_.write();
}

bool rejoin::done(const rejoin_server& task, const server_task_done& e) {
    if (e.ok || e.cloned != clone_origin::none) {
        repair_record tried = attempts();
        tried.timeline = up_to_;
        ++tried.completed;
        tried.from_backup = tried.from_backup || e.cloned == clone_origin::backup;
        tried.from_member = e.cloned == clone_origin::member;
        out_.change().repairs = tried;
        streams_since_.reset();
        if (!e.ok) out_.write();
    }
    if (e.ok) {
        postgres_.note_source(task.upstream, up_to_);
        out_.change().rejoining = false;
        out_.write();
        postgres_.leave_old_era();
        postgres_.explain({});
        out_.say(severity::notice, "node_rejoin", e.text);
    } else {
        postgres_.explain(fmt::format("cannot rejoin: {}", e.text));
        if (e.untouched && durable_.rejoining) {
            postgres_.undo_void(voided_before_);
            out_.change().rejoining = false;
            out_.write();
        }
    }
    return e.ok;
}

}  // namespace repld
