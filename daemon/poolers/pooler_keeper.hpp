// This node's poolers. They are paused when the leader asks for it. They are resumed as soon as any
// node takes writes as the primary, also after a failure. Event loop only.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "async/disk_worker.hpp"
#include "core/action.hpp"
#include "core/time.hpp"
#include "poolers/pooler.hpp"
#include "poolers/pooler_failures.hpp"
#include "poolers/pooler_record.hpp"

namespace repld {

class local_node;

class pooler_keeper {
public:
    explicit pooler_keeper(local_node& here);
    task<void> run();

    struct prepare_outcome {
        std::size_t count = 0;  // of the poolers that pause() will pause
        std::string aborts{};   // why `when_busy` cancels the operation; empty: it does not
    };
    // Their names are on disk before this returns. A pooler that does not answer is reported and
    // left out. Error: the record could not be written.
    task<result<prepare_outcome>> prepare(nonce operation);
    struct pause_outcome {
        std::size_t paused = 0;
        std::string given_up{};  // the reason of those that are not paused; empty: all are
        bool aborts = false;     // and the switchover is to be called off
    };
    // Precondition: prepare().
    task<pause_outcome> pause();
    // Whether the switchover that begins waits for poolers: some data node has them, and there is
    // time.
    // `forced`: poolers that cannot be reached do not cancel it.
    void expect_switchover(bool with_poolers, bool forced = false) {
        in_switchover_ = with_poolers;
        forced_ = forced;
    }
    [[nodiscard]] bool is_forced() const { return forced_; }
    [[nodiscard]] bool in_switchover() const { return in_switchover_; }
    // A restart in place is over, one way or the other.
    void end_restart() { told_ = told_ || (record_ && record_->operation == 0); }
    // The daemon is about to end: resumes all poolers that are still paused, even if there is no
    // primary. Takes two seconds at most. The next start resumes the rest.
    task<void> end();

private:
    // Only one of them at a time may use the consoles.
    class turn;
    task<bool> wait_for_turn();
    task<void> load();
    [[nodiscard]] task<result<void>> write(pooler_record record);
    void keep(pooler_record now);
    task<void> watch(config::pooler_section how);
    task<void> look();
    task<void> route(primary_address to);
    [[nodiscard]] std::vector<held_databases> to_release();
    task<void> release(std::vector<held_databases> over);
    [[nodiscard]] std::optional<primary_address> leader() const;
    [[nodiscard]] pooler* find(const std::string& console);
    void fail(pooler_step step, const std::string& whose, const note& trouble);

    local_node& here_;
    std::vector<pooler> poolers_;
    std::unique_ptr<async::disk_worker> disk_;
    std::optional<pooler_record> record_;
    bool in_use_ = false;
    bool in_switchover_ = false;
    bool forced_ = false;
    bool told_ = false;  // as in release_view
    bool ending_ = false;
    boot_time until_{};  // then it is late
    pooler_failures failures_;
};

}  // namespace repld
