// The mark of membership (member_mark.hpp): read at each look, and corrected afterwards.
#pragma once

#include <functional>
#include <optional>

#include "postgres/format/member_mark.hpp"
#include "postgres/server/server_base.hpp"

namespace repld::postgres {

class mark_keeper {
public:
    explicit mark_keeper(server_base& server) : server_(server) {}

    [[nodiscard]] mark_wish wish() const;
    // The owner to write into a data directory that belongs to this node.
    [[nodiscard]] std::optional<mark_owner> owner() const;

    // Call this before a start or a promotion, which makes its own mark. After this, results of
    // earlier looks are not written any more.
    void begin_epoch() { ++epoch_; }
    [[nodiscard]] std::uint64_t epoch() const { return epoch_; }
    // The mark on disk now says that the server has strayed.
    void straying_is_written() { straying_ = 0; }
    void removed() { mark_.reset(); }

    // The mark as the look has just read it.
    void learn(result<std::optional<member_mark>> read);
    // `epoch`, `flushed`: those at the beginning of the look. `promoting`: this daemon has ordered
    // a promotion. Without a `limit` the last mark that was read counts.
    task<void> look(observation& seen, std::uint64_t epoch, wal_position flushed, bool promoting,
                    duration limit);
    // Begins to write the mark that the last look has called for, if any.
    void write_changes();

private:
    task<void> read_again(duration limit);
    task<bool> lacks_written(const observation& seen, std::vector<wal_fingerprint> written);
    task<void> change(std::function<result<void>()> work, std::uint64_t epoch);

    server_base& server_;
    std::optional<member_mark> mark_{};  // as it was last read
    bool damaged_ = false;
    bool busy_ = false;
    std::uint64_t epoch_ = 0;
    std::function<result<void>()> due_{};
    std::uint64_t due_in_ = 0;   // the epoch of the look that called for it
    timeline_id straying_ = 0;   // the server has strayed, and the mark on disk does not say so yet
    timeline_id outdating_ = 0;  // likewise, for outdated data
    std::pair<pid_t, std::vector<wal_fingerprint>> has_written_{};  // a postmaster, and what it has
};

}  // namespace repld::postgres
