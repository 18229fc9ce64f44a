#include "postgres/server/observe/mark.hpp"

#include <spdlog/fmt/fmt.h>

#include "async/disk_worker.hpp"
#include "core/restored.hpp"

namespace repld::postgres {
namespace {

constexpr duration write_limit = std::chrono::seconds(2);

bool is_behind(const observation& seen, const wal_position& flushed) {
    // After a crash, these versions write over all of an incomplete record.
    const bool overwrites = seen.server_version < 130005 || seen.server_version == 140000;
    return !seen.by_files && !overwrites && has_gone_back({seen.timeline, seen.insert}, flushed);
}

}  // namespace

mark_wish mark_keeper::wish() const {
    return server_.settings.membership ? server_.settings.membership() : mark_wish{};
}

std::optional<mark_owner> mark_keeper::owner() const {
    const mark_wish now = wish();
    return now.mark == mark_wish::kind::keep ? std::optional(now.owner) : std::nullopt;
}

task<void> mark_keeper::read_again(duration limit) {
    auto found =
        co_await server_.looking.run(async::job(read_mark, server_.settings.data_directory), limit);
    learn(std::move(found));
}

void mark_keeper::learn(result<std::optional<member_mark>> found) {
    damaged_ = !found && found.error().code == errc::corrupt;
    if (damaged_) mark_.reset();
    if (found) mark_ = std::move(*found);
}

// Runs in the background, since a look must return its result. `epoch`: that of the look. If a
// start or a promotion has made its own mark since, that must not be undone.
task<void> mark_keeper::change(std::function<result<void>()> work, std::uint64_t epoch) {
    const auto held = server_.shared_from_this();
    if (epoch != epoch_ || busy_) co_return;
    busy_ = true;
    const auto done = co_await server_.disk.run(std::move(work), write_limit);
    busy_ = false;
    if (!done)
        server_.note(note_level::warning,
                     fmt::format("{} {}", done.error().message, done.error().detail));
}

void mark_keeper::write_changes() {
    if (!due_) return;
    asio::co_spawn(server_.executor, change(std::exchange(due_, {}), due_in_), asio::detached);
}

task<bool> mark_keeper::lacks_written(const observation& seen,
                                      std::vector<wal_fingerprint> written) {
    std::erase_if(written, [&](const auto& record) { return record.timeline != seen.timeline; });
    auto wanted = std::pair(seen.postmaster, written);
    if (written.empty() || wanted == has_written_) co_return false;
    for (const wal_fingerprint& record : written) {
        auto compare = async::job(lacks_record, server_.settings.data_directory, record);
        const auto lacks = co_await server_.looking.run(std::move(compare), write_limit);
        // Once the server has stopped, these may be the files of a restore in progress.
        if (!lacks || server_.last_postmaster.pid != seen.postmaster ||
            !lives(server_.last_postmaster))
            co_return false;
        if (*lacks) co_return true;
    }
    has_written_ = std::move(wanted);
    co_return false;
}

task<void> mark_keeper::look(observation& seen, std::uint64_t epoch, wal_position flushed,
                             bool promoting, duration limit) {
    const bool writes =
        seen.core.state == server_state::primary && !seen.promotion_under_way && seen.timeline != 0;
    bool lacks_wal = false;
    if (writes) lacks_wal = co_await lacks_written(seen, wish().written);
    // If time is up or the disk hangs, the last mark that was read counts.
    if (limit > duration::zero()) co_await read_again(limit);
    if (mark_) seen.core.marked = describe(mark_->owner);
    if (damaged_) seen.core.marked = "an unknown cluster (the membership file is unreadable)";
    const mark_wish now = wish();
    const bool keep = now.mark == mark_wish::kind::keep;
    const bool ours = keep && seen.system_identifier == now.owner.system_identifier;
    const bool own = mark_ && mark_->owner == now.owner;
    const bool allowed = mark_ && mark_->allowed == member_mark::role::primary &&
                         mark_->owner.node == now.owner.node;
    const auto& directory = server_.settings.data_directory;
    if (ours && writes && !now.leads && !allowed && (mark_ || damaged_) && epoch == epoch_)
        straying_ = straying_ != 0 ? straying_ : seen.timeline;
    const timeline_id recorded = mark_ ? mark_->strayed : 0;
    seen.core.strayed = recorded != 0 ? recorded : straying_;
    // R26: recorded, because such a server soon writes past its former end. A promotion ends that.
    const timeline_id marked = mark_ ? mark_->outdated : 0;
    timeline_id outdated = outdating_ != 0 ? outdating_ : marked;
    if (ours && writes && seen.timeline != outdated)
        outdated = lacks_wal || is_behind(seen, flushed) ? seen.timeline : 0;
    outdating_ = outdated != marked ? outdated : 0;
    seen.core.outdated = outdated != 0;
    due_ = {};
    due_in_ = epoch;
    if (ours && straying_ != 0 && recorded == 0) {
        // The fence that follows does not wait for the disk. Until this is written it is remembered
        // here, and a start reads it from the control file.
        member_mark made = mark_.value_or(member_mark{});
        made.owner = now.owner;
        made.allowed = member_mark::role::standby;
        made.strayed = straying_;
        due_ = [directory, made] { return write_mark(directory, made); };
    } else if (keep && outdated != marked) {
        member_mark made = mark_.value_or(member_mark{now.owner, member_mark::role::primary});
        made.outdated = outdated;
        due_ = [directory, made] { return write_mark(directory, made); };
    } else if (ours && writes && now.may_write && (!own || !allowed)) {
        due_ = [directory, owner = now.owner] { return mark_as_primary(directory, owner); };
    } else if (ours && seen.core.state == server_state::standby && !promoting &&
               (!own || allowed)) {
        // Also a server that was made by hand from a backup of another node.
        member_mark made = mark_.value_or(member_mark{});
        made.owner = now.owner;
        made.allowed = member_mark::role::standby;
        made.from.reset();
        due_ = [directory, made] { return write_mark(directory, made); };
    }
}

}  // namespace repld::postgres
