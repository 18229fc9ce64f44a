// R34: the pauses that the work on a host needs. work_pause_watch ends the others.
#include <chrono>
#include <filesystem>
#include <fstream>
#include <optional>
#include <string>

#include "../process/run_task.hpp"
#include "../process/temporary_directory.hpp"
#include "async/spawn.hpp"
#include "catch.hpp"
#include "operations/restore/journal.hpp"
#include "operations/restore/stager.hpp"
#include "operations/upgrade/upgrade_journal.hpp"
#include "runtime/daemon_loop.hpp"
#include "runtime/node_parts.hpp"

using namespace repld;

namespace {

// The parts of a data node whose loops do not run.
class pausing_host {
public:
    pausing_host() : here(loop_, start_in(root_.path()), log_, node_hooks(ending_)) {}
    ~pausing_host() { loop_.end_coroutines(); }
    pausing_host(const pausing_host&) = delete;
    pausing_host& operator=(const pausing_host&) = delete;

    [[nodiscard]] const std::filesystem::path& state() const { return root_.path(); }
    void damage(const char* name) const { std::ofstream(state() / name) << "half"; }

    bool needs(nonce work) { return run(here.needs_pause(work)); }
    void restart_upgrade() { run(testing::as_value(here.upgrade.find_unfinished())); }

private:
    static daemon_start start_in(const std::filesystem::path& state) {
        config::host_config config;
        config.node.id = 1;
        config.node.name = "db1";
        config.paths.state = state;
        config.postgres.emplace().data_directory = state / "data";
        return {std::move(config),
                {},
                nullptr,
                nullptr,
                host_secrets(state / "cluster.key", state),
                nullptr,
                "machine",
                "test",
                {}};
    }

    bool run(task<bool> work) {
        std::optional<bool> answer;
        async::spawn(loop_.get_executor(), testing::store(std::move(work), answer));
        const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(20);
        while (!answer && std::chrono::steady_clock::now() < end) {
            loop_.restart();
            loop_.run_one_for(std::chrono::milliseconds(20));
        }
        REQUIRE(answer);
        return *answer;
    }

    const testing::temporary_directory root_;
    daemon_loop loop_;
    logging::logger log_{logging::options{}};
    const daemon_ending ending_;

public:
    node_parts here;
};

}  // namespace

TEST_CASE("R34 an upgrade under way needs its pause, and one that cannot be read may need any") {
    pausing_host host;
    CHECK_FALSE(host.needs(7));
    upgrade_journal journal;
    journal.home.values.version = 17;
    journal.pause = 7;
    std::ofstream(host.state() / "upgrade.json") << encode(journal);
    host.restart_upgrade();
    CHECK(host.needs(7));
    CHECK_FALSE(host.needs(8));
    host.damage("upgrade.json");
    host.restart_upgrade();
    CHECK(host.needs(8));
}

TEST_CASE("R34 a restore under way needs its pause, and one that cannot be read may need any") {
    pausing_host host;
    const auto file = host.state() / "restored.json";
    restore_journal note;
    note.target.time_us = 1;
    note.at = operation::phase::replacing;
    note.work = 7;
    std::ofstream(file) << encode(note);
    CHECK(host.needs(7));
    CHECK_FALSE(host.needs(8));
    host.damage("restored.json");
    CHECK(host.needs(8));
    std::filesystem::remove(file);
    CHECK_FALSE(host.needs(8));
    // Before its note is written.
    const auto lock = host.here.operations.acquire(operation::kind::restore);
    CHECK(host.needs(8));
}
