// R40: the step table of the major upgrade, with a crash or a failure at every point. The table,
// the state machine, the journal format and the file operations are the real ones. The server, the
// programs and the cluster are modelled; tests/integration/test_major_upgrade.py has the real ones.
#include <fstream>
#include <map>
#include <set>

#include "../../compat/released.hpp"
#include "../process/temporary_directory.hpp"
#include "catch.hpp"
#include "operations/upgrade/upgrade_operation.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/upgrade/upgrade_data.hpp"

using namespace repld;

namespace {

namespace fs = std::filesystem;
using operation::outcome;
using operation::phase;

enum class upgrade_layout { plain, linked_wal, new_home };

// Where a daemon's work ends, counted in actions of the machine.
struct upgrade_fault {
    enum class kind { crash_before, crash_after, fail_before, fail_after };
    int action = -1;
    kind is = kind::crash_before;
};

class upgrade_world {
public:
    explicit upgrade_world(upgrade_layout layout) : layout_(layout) {
        put(data_ / "PG_VERSION", "15");
        put(data_ / "global" / "pg_control", "15");
        put(root_.path() / "wal" / "segment", "15");
        if (layout == upgrade_layout::linked_wal)
            fs::create_directory_symlink("../../wal", data_ / "pg_wal");
        else
            fs::rename(root_.path() / "wal", data_ / "pg_wal");
    }

    // One daemon: it begins an upgrade, or recovers from the journal. Nothing: it crashed.
    std::optional<outcome> run_daemon(bool recovering, upgrade_fault fault = {}) {
        using kind = upgrade_fault::kind;
        const auto& table = upgrade_operation::steps();
        if (recovering && !stored_) return outcome::done;
        journal_ = recovering ? *decode_journal(*stored_) : upgrade_journal();
        auto machine = recovering ? operation::machine::resume(table.plan(), journal_.phase)
                                  : operation::machine(table.plan());
        fault_reached = false;
        for (int n = 0; machine.next().is != operation::action::type::stop; ++n) {
            const bool faulty = n == fault.action;
            fault_reached = fault_reached || faulty;
            if (!faulty || fault.is == kind::crash_after || fault.is == kind::fail_after)
                perform(machine.next());
            if (faulty && (fault.is == kind::crash_before || fault.is == kind::crash_after))
                return std::nullopt;
            if (faulty)
                machine.failed();
            else
                machine.succeeded();
        }
        return machine.next().end;
    }

    // Exactly one version is left in service, with its own WAL, and the cluster knows which.
    void check_settled() const {
        const std::string version = new_has_run_ ? "17" : "15";
        const fs::path data = new_has_run_ ? new_data() : data_;
        CHECK(running_ == version);
        CHECK(registered_ == new_has_run_);
        CHECK_FALSE(paused_);
        CHECK_FALSE(stored_);
        CHECK(text_of(data / "global" / "pg_control") == version);
        CHECK(text_of(data / "pg_wal" / "segment") == version);
        CHECK_FALSE(fs::exists(postgres::upgrade_place(data_)));
        CHECK_FALSE(fs::exists(root_.path() / "wal.repld-upgrade"));
        const fs::path old = data_.string() + ".repld-old-pg15";
        CHECK(fs::exists(old) == new_has_run_);
        if (new_has_run_) CHECK(text_of(old / "pg_wal" / "segment") == "15");
    }

    [[nodiscard]] bool upgraded() const { return new_has_run_; }
    bool fault_reached = false;

private:
    void perform(const operation::action& action) {
        using type = operation::action::type;
        const auto& table = upgrade_operation::steps();
        if (action.is == type::run) return forward(table.forward[action.index].name);
        if (action.is == type::undo) return undo(table.undo[action.index].name);
        journal_.phase = action.at;
        if (!journal_.staged.empty()) stored_ = encode(journal_);
    }

    void forward(const std::string& step) {
        INFO(step);
        if (step == "plan") {
            journal_.home.before.data = data_;
            journal_.home.now.data = new_data();
            journal_.home.values.version = 17;
            journal_.staged = postgres::upgrade_place(data_);
            journal_.wal = *postgres::plan_upgrade_wal(data_);
            stored_ = encode(journal_);
        } else if (step == "create new data") {
            put(journal_.staged / "global" / "pg_control", "17");
            const fs::path wal = journal_.staged / "pg_wal";
            put((journal_.wal ? journal_.wal->staged : wal) / "segment", "17");
            if (journal_.wal) fs::create_directory_symlink(journal_.wal->staged, wal);
        } else if (step == "pg_upgrade --check") {
            journal_.old = postgres::free_old_place(data_, 15);
        } else if (step == "pause cluster" || step == "resume cluster") {
            paused_ = step == "pause cluster";
        } else if (step == "stop old server") {
            CHECK(paused_);
            running_.clear();
        } else if (step == "set old data aside") {
            CHECK(running_.empty());
            REQUIRE(postgres::set_old_data_aside(journal_.swap()));
        } else if (step == "pg_upgrade") {
            const fs::path control = journal_.old / "global" / "pg_control";
            fs::rename(control, control.string() + ".old");
        } else if (step == "register new data") {
            registered_ = true;
        } else if (step == "install new data") {
            fs::create_directories(new_data().parent_path());
            REQUIRE(postgres::install_new_data(journal_.swap()));
        } else if (step == "start new server") {
            running_ = text_of(new_data() / "global" / "pg_control");
            new_has_run_ = true;
        } else if (step == "remove journal") {
            stored_.reset();
        }
    }

    void undo(const std::string& step) {
        INFO("undo: " << step);
        REQUIRE_FALSE(new_has_run_);
        REQUIRE_FALSE(registered_);
        if (step == "return old data") {
            REQUIRE(postgres::return_old_data(journal_.swap()));
        } else if (step == "discard new data" && !journal_.staged.empty()) {
            REQUIRE(postgres::drop_new_data(data_, journal_.staged, 17));
        } else if (step == "start old server") {
            running_ = text_of(data_ / "global" / "pg_control");
        } else if (step == "resume cluster") {
            CHECK(running_ == "15");
            paused_ = false;
        } else if (step == "close journal") {
            stored_.reset();
        }
    }

    [[nodiscard]] fs::path new_data() const {
        return layout_ == upgrade_layout::new_home ? root_.path() / "17" / "main" : data_;
    }
    static void put(const fs::path& file, const char* text) {
        fs::create_directories(file.parent_path());
        std::ofstream(file) << text;
    }
    static std::string text_of(const fs::path& file) {
        std::ifstream in(file);
        return {std::istreambuf_iterator<char>(in), std::istreambuf_iterator<char>()};
    }

    const testing::temporary_directory root_;
    const upgrade_layout layout_;
    const fs::path data_ = root_.path() / "15" / "main";
    upgrade_journal journal_;            // in the daemon's memory
    std::optional<std::string> stored_;  // upgrade.json
    std::string running_ = "15";         // the version of the server; empty: none runs
    bool paused_ = false;
    bool registered_ = false;
    bool new_has_run_ = false;
};

}  // namespace

TEST_CASE("upgrade steps: a crash or a failure before and after every step and journal write") {
    using fault_kind = upgrade_fault::kind;
    const auto layout =
        GENERATE(upgrade_layout::plain, upgrade_layout::linked_wal, upgrade_layout::new_home);
    const fault_kind is = GENERATE(fault_kind::crash_before, fault_kind::crash_after,
                                   fault_kind::fail_before, fault_kind::fail_after);
    std::set<bool> upgraded;
    for (int action = 0;; ++action) {
        INFO("action " << action << ", fault " << static_cast<int>(is));
        upgrade_world world(layout);
        const auto end = world.run_daemon(false, {action, is});
        const bool faulted = world.fault_reached;
        if (end != outcome::done && end != outcome::undone) world.run_daemon(true);
        world.check_settled();
        if (!faulted) break;
        upgraded.insert(world.upgraded());
    }
    CHECK(upgraded == std::set<bool>{false, true});
}

TEST_CASE("upgrade steps: a second crash at every point of the recovery") {
    using fault_kind = upgrade_fault::kind;
    const auto& steps = upgrade_operation::steps().forward;
    for (const std::string name : {"pause cluster", "pg_upgrade", "register new data"}) {
        const auto step = std::find_if(steps.begin(), steps.end(),
                                       [&](const auto& each) { return each.name == name; });
        REQUIRE(step != steps.end());
        // One journal write precedes each phase.
        const int first =
            static_cast<int>(step - steps.begin()) + static_cast<int>(step->phase) + 1;
        for (int second = 0;; ++second) {
            INFO(name << ", then action " << second);
            upgrade_world world(upgrade_layout::linked_wal);
            world.run_daemon(false, {first, fault_kind::crash_after});
            const bool crashed = !world.run_daemon(true, {second, fault_kind::crash_after});
            world.run_daemon(true);
            world.check_settled();
            CHECK(world.upgraded() == (step->phase == phase::serving));
            if (!crashed) break;
        }
    }
}

TEST_CASE("compat: an upgrade of a released commit is undone or continued as its journal says") {
    const auto& table = upgrade_operation::steps();
    const auto steps_after = [&table](const json& stored) {
        const auto journal = decode_journal(stored.dump());
        REQUIRE(journal);
        CHECK(json::parse(encode(*journal)) == stored);
        std::set<std::string> names;
        auto machine = operation::machine::resume(table.plan(), journal->phase);
        using type = operation::action::type;
        for (; machine.next().is != type::stop; machine.succeeded()) {
            if (machine.next().is == type::run)
                names.insert(table.forward[machine.next().index].name);
            if (machine.next().is == type::undo)
                names.insert(table.undo[machine.next().index].name);
        }
        return names;
    };
    const auto stored = [](const std::string& step) {
        return testing::released_json("d567240f/state/upgrade.json." + step);
    };
    const auto preparing = steps_after(stored("preparing"));
    CHECK(preparing.contains("discard new data"));
    CHECK_FALSE(preparing.contains("start old server"));
    const auto replacing = steps_after(stored("replacing"));
    CHECK(replacing.contains("return old data"));
    CHECK(replacing.contains("start old server"));
    json serving = stored("serving");
    serving["served"] = false;
    CHECK(steps_after(serving).contains("install new data"));
    CHECK_FALSE(steps_after(serving).contains("start old server"));
    serving["served"] = true;
    CHECK(steps_after(serving) == std::set<std::string>{"analyze", "remove journal"});
}
