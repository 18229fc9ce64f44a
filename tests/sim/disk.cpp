// The state file of a host, as lib/storage writes it: one write at a time, of the newest state,
// which answers for all that were asked for before it began. A crash loses what waits, and perhaps
// the write under way; that may have reached the disk without anybody having been told.
#include "world.hpp"

namespace repld::sim {

namespace {

constexpr duration history_kept = std::chrono::seconds(20);

}  // namespace

void world::write_state(host& h, persist p) {
    h.disk.asked.emplace_back(p.sequence, std::move(p.state));
    if (h.disk.writing == 0) begin_write(h);
}

void world::begin_write(host& h) {
    duration takes =
        h.setup.disk_delay / 2 + h.chance.between(duration::zero(), h.setup.disk_delay);
    if (now_ < h.disk.slow_until) takes += h.chance.between(h.disk.slow_by / 2, h.disk.slow_by);
    h.disk.writing = h.disk.asked.size();
    push(happening::disk_writes, now_ + takes + fsyncs(h, 2), h.index, 0, h.daemon.serial);
}

void world::state_written(host& h, const entry& e) {
    if (h.disk.writing == 0 || e.serial != h.daemon.serial) return;
    std::vector<std::uint64_t> answered;
    const bool fails = now_ < h.disk.fails_until;
    for (; h.disk.writing > 0; --h.disk.writing) {
        answered.push_back(h.disk.asked.front().first);
        if (h.disk.writing == 1 && !fails) place_state(h);
        h.disk.asked.pop_front();
    }
    if (!h.disk.asked.empty()) begin_write(h);
    for (const std::uint64_t sequence : answered) {
        if (e.serial != h.daemon.serial) return;
        feed(h, disk_done{sequence, !fails, fails ? "no space left on device" : ""});
    }
}

// The first of the states that are left reaches the disk.
void world::place_state(host& h) {
    const durable_state before = std::move(h.disk.content);
    h.disk.content = std::move(h.disk.asked.front().second);
    check_state_file(h, before);
}

void world::crash_disk(host& h, bool write_arrives) {
    if (write_arrives && h.disk.writing > 0 && now_ >= h.disk.fails_until) {
        while (--h.disk.writing > 0) h.disk.asked.pop_front();
        place_state(h);
    }
    h.disk.asked.clear();
    h.disk.writing = 0;
}

void world::keep_moment(host& h) {
    auto& history = h.disk.history;
    if (history.empty()) return;
    const data_image& data = h.pg;
    history.push_back({now_, h.disk.content, data});
    if (history.size() > 2 && history[1].at < now_ - history_kept) history.erase(history.begin());
}

// The state file of that moment lies there again, and with it the data directory of that moment.
void world::put_back(host& h, duration then, bool with_data) {
    const disk_room::moment* older = nullptr;
    for (const auto& m : h.disk.history)
        if (m.state.in_cluster() && (m.at <= then || older == nullptr)) older = &m;
    if (older == nullptr) return;
    h.disk.content = durable_state(older->state);
    h.answered = {};
    h.asked_open.clear();
    h.asked_closed.clear();
    h.put_back = true;
    if (!h.is_copy) register_.put_back(h.id, h.disk.content);
    if (!with_data || h.pg.is == condition::absent) return;
    static_cast<data_image&>(h.pg) = older->data;
    h.pg.stop_checkpoint_written = false;
    h.pg.comes_back = false;
    tell(h.name, "was restored, its WAL ends at " + place_text(h.pg.place));
    forget_what_is_gone();
}

void world::check_state_file(host& h, const durable_state& before) {
    keep_moment(h);
    if (h.is_copy) return;
    check_era(h, before);
    const std::uint64_t changes = register_.changes();
    const version_number committed =
        register_.committed() ? register_.committed()->value.version : 0;
    const auto wrong = register_.state_written(h.id, before, h.disk.content);
    if (wrong) {
        const bool promise = wrong->find("promise") != std::string::npos;
        return find(promise ? checker::register_promise_back : checker::register_lost_value,
                    *wrong);
    }
    if (register_.changes() == changes) return;
    if (register_.committed() && register_.committed()->value.version != committed) {
        const cluster_state& value = register_.committed()->value;
        // A person may switch to asynchronous mode; earlier acknowledgements are then no longer
        // under the promise.
        if (protected_ && !value.sync)
            for (branch_id b = 0; b < wal_.size(); ++b) wal_.at(b).protected_up_to = {};
        protected_ = value.sync.has_value();
    }
    check_sync_set();
}

}  // namespace repld::sim
