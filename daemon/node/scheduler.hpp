// Runs the background work of all features. Jobs never wait for each other, and the core waits for
// none. Event loop only.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "core/time.hpp"
#include "node/beat_phase.hpp"
#include "node/situation.hpp"

namespace repld {

struct job {
    static constexpr duration never = duration::max();

    std::string name;
    // Besides normal operation. A job that is due in another situation waits for its end.
    situation runs_in = situation::normal;
    // From the end of one run to the next. It is asked after each run. The scheduler may start a
    // run a little earlier or later, when the process is awake anyway.
    std::function<duration()> interval = [] { return never; };
    // Asked after each run and each change of the node. True: it is due, whatever its interval.
    std::function<bool()> trigger{};
    // It is due after each change of the node that comes between two runs.
    bool follows_changes = false;
    bool never_late = false;
    // False: the first run waits for the interval or the trigger, too.
    bool runs_at_start = true;
    // Once, in any situation, before the first run.
    std::function<task<void>()> prepare{};
    std::function<task<void>()> run;
    // Instead of a run that the situation forbids, at most once per interval.
    std::function<task<void>()> otherwise{};

    [[nodiscard]] bool may_run_in(situation now) const { return includes(runs_in, now); }
};

// A fixed job::interval.
[[nodiscard]] inline std::function<duration()> every(duration interval) {
    return [interval] { return interval; };
}

// A job::run for work that does not wait.
[[nodiscard]] std::function<task<void>()> at_once(std::function<void()> work);

class scheduler {
    struct entry;

public:
    // A default-constructed handle refers to no job, and does nothing.
    class handle {
    public:
        handle() = default;
        // Makes the job due in `delay`, unless it is due earlier. A running job runs again.
        void wake(duration delay = {}) const;
        [[nodiscard]] bool may_run() const;

    private:
        friend class scheduler;
        handle(scheduler* owner, entry* of) : owner_(owner), entry_(of) {}
        scheduler* owner_ = nullptr;
        entry* entry_ = nullptr;
    };

    using clock = std::function<boot_time()>;

    // It must outlive the running of the event loop.
    scheduler(const asio::any_io_executor& executor, clock now, std::function<situation()> current);
    scheduler(const scheduler&) = delete;
    scheduler& operator=(const scheduler&) = delete;

    // Precondition: the name is new, and start() has not been called.
    handle add(job declared);
    // Runs at the start, in any situation.
    void add_once(std::string name, std::function<task<void>()> work) {
        add({.name = std::move(name), .runs_in = situation::any, .run = std::move(work)});
    }
    void start();
    // No run begins after this.
    void stop();

    // Something about the node has changed: the core's view, a peer's status or the server.
    void changed();
    // The process is awake anyway, as at each heartbeat.
    void beat();
    // Starts the jobs that are due, or nearly so. The scheduler's timer calls this; so may a test
    // that has advanced the clock.
    void run_due() { pass(true); }

    [[nodiscard]] boot_time now() const { return now_(); }
    [[nodiscard]] std::vector<const job*> jobs() const;
    // For tests: every run from now on hangs.
    void hang_all() { hangs_ = true; }

private:
    struct entry {
        job declared;
        boot_time earliest = boot_time::max();  // from then on a beat starts it
        boot_time latest = boot_time::max();
        std::uint64_t changes = 0;  // at the end of its last run
        bool running = false;
        bool deferred = false;  // it was due in a situation that forbids it
    };

    void plan(entry& of, boot_time earliest, boot_time latest);
    void plan_interval(entry& of);
    void request_pass();
    void pass(bool is_beat);
    void launch(entry& of, const std::function<task<void>()>& work);
    task<void> execute(entry& of, const std::function<task<void>()>& work);

    clock now_;
    std::function<situation()> current_;
    asio::steady_timer timer_;
    std::list<entry> entries_;
    beat_phase phase_;
    boot_time armed_for_ = boot_time::max();
    boot_time earliest_ = boot_time::max();  // no beat before that starts a job
    bool started_ = false;
    bool stopped_ = false;
    bool hangs_ = false;
    bool pass_requested_ = false;
    std::uint64_t changes_ = 0;
    bool watches_changes_ = false;  // some job has a trigger, or is deferred
};

}  // namespace repld
