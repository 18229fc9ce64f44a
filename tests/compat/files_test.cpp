// An upgraded daemon finds the traces of its predecessor: on disk, in the data directory, in the
// run directory; and its guard, which lives through the upgrade.
#include <fcntl.h>

#include <iomanip>
#include <sstream>

#include "config/upgraded_values.hpp"
#include "features/archive/archive_record.hpp"
#include "features/lost_rows/report_store.hpp"
#include "features/maintenance/paused_primary.hpp"
#include "features/metadata/metadata.hpp"
#include "features/parameters/fitness_watch.hpp"
#include "features/poolers/pooler_record.hpp"
#include "features/slots/other_slots.hpp"
#include "features/slots/slot_access.hpp"
#include "guard/note.hpp"
#include "guard/record.hpp"
#include "guard/wire.hpp"
#include "helpers/guard/deadline_file.hpp"
#include "node/event_message.hpp"
#include "operations/restore/journal.hpp"
#include "operations/upgrade/upgrade_journal.hpp"
#include "policy/restart_plan.hpp"
#include "postgres/clone/clone_swap.hpp"
#include "postgres/clone/repair.hpp"
#include "postgres/format/member_mark.hpp"
#include "postgres/format/wal_fingerprint.hpp"
#include "postgres/server/control/limits.hpp"
#include "protocol/state_codec.hpp"
#include "released.hpp"
#include "storage/register_file.hpp"
#include "unit/daemon/fake_services.hpp"
#include "unit/process/temporary_directory.hpp"

using namespace repld;
using nlohmann::json;

namespace {

task<void> load_released(slot_store& store) {
    const bool loaded = co_await store.load();
    CHECK(loaded);
}

task<result<void>> refuse_confirmation(bool& asked) {
    asked = true;
    co_return error{errc::unreachable, "no majority"};
}

// Its loops end once they have loaded their files.
struct stopped_host : test::fake_host {
    using fake_host::fake_host;
    bool stopped() const override { return true; }
};

// A node that finds the released file `name` in its state directory as `file`.
struct upgraded_node : test::fake_node {
    upgraded_node(const std::string& name, const char* file)
        : recorded(testing::released_json(name)) {
        config.paths.state = state.path();
        testing::put_released(state.path() / file, testing::released(name));
    }

    const json recorded;
    const testing::temporary_directory state;
    stopped_host stopped{loop, config, conninfo, {}};
    node_services loading{cluster, peers, events, stopped, &server};
};

}  // namespace

TEST_CASE("compat: the register of every state of a cluster is read, and written as before") {
    for (const std::string& name : testing::released_files("register/")) {
        INFO(name);
        const auto payload = storage::decode(testing::released(name));
        REQUIRE(payload);
        const auto read = protocol::decode_durable(*payload);
        REQUIRE(read);
        json stored = json::parse(*payload);
        // It is derived from the members; see core/previous_release.hpp.
        if (stored.contains("accepted")) stored["accepted"]["value"].erase("consecutive");
        CHECK_THAT(testing::lost(stored, json::parse(protocol::encode_durable(*read))),
                   Catch::Equals(""));
    }
}

TEST_CASE("compat: the mark in the data directory is read, byte for byte") {
    for (const std::string& mark : testing::released_files("marks/")) {
        INFO(mark);
        const std::string text = testing::released(mark);
        const auto read = postgres::decode_mark(text);
        REQUIRE(read);
        CHECK(postgres::encode(*read) == text);
        CHECK((read->strayed != 0) == mark.ends_with("strayed"));
    }
}

TEST_CASE("compat: a guard that lives on is understood, and understands") {
    const auto packets =
        testing::lines_of(GENERATE(from_range(testing::released_files("guard/packets"))));
    CHECK(packets.size() >= 5);
    for (const std::string& packet : packets) {
        INFO(packet);
        const auto before = testing::bytes_of(packet);
        const auto read = guard::decode(before);
        REQUIRE(std::holds_alternative<guard::message>(read));
        guard::packet out;
        const auto now = guard::encode(std::get<guard::message>(read), out);
        CHECK(std::vector<std::byte>(now.begin(), now.end()) == before);
    }
}

TEST_CASE("compat: what a guard has written down is read") {
    const std::string name = GENERATE(from_range(testing::released_files("guard/guard.deadline")));
    const auto file = testing::released_bytes(name);
    const auto record = guard::newest_record(file);
    REQUIRE(record);
    CHECK(record->armed_until);
    CHECK(record->data_directory.view().ends_with("pgdata"));
    for (const std::string& note : testing::released_files("guard/guard.note"))
        CHECK(guard::read_note(testing::released(note)));
}

TEST_CASE("compat: a new guard reads the margin of the daemon that still runs") {
    const testing::released_lab lab(
        GENERATE(from_range(testing::released_files("guard/guard.margin"))));
    lab.put("guard/guard.margin", lab.at("run"));
    duration::rep margin = 0;
    pid_t writer = 0;
    std::istringstream(lab.text("guard/guard.margin")) >> margin >> writer;
    REQUIRE(margin > 0);
    const platform::unique_fd run(::open(lab.at("run").c_str(), O_RDONLY | O_CLOEXEC));
    guard::deadline_file file;
    REQUIRE(file.open(run.get()));
    CHECK(file.load_margin(writer).count() == margin);
}

TEST_CASE("compat: the journal of an interrupted operation is read, and written as before") {
    const auto check_all = [](const std::string& prefix, const auto& decode_file) {
        for (const std::string& name : testing::released_files(prefix)) {
            INFO(name);
            const auto read = decode_file(testing::released(name));
            REQUIRE(read);
            CHECK_THAT(testing::lost(testing::released_json(name), json::parse(encode(*read))),
                       Catch::Equals(""));
        }
    };
    check_all("state/restored.json", decode_restore_journal);
    check_all("state/upgrade.json", decode_journal);
    check_all("state/restart.json", decode_restart_journal);
    check_all("state/paused-poolers", decode_pooler_record);
}

TEST_CASE("compat: the other files of the state directory are read, byte for byte") {
    for (const std::string& name : testing::released_files("state/other-slots"))
        CHECK(encode(decode_slot_memory(testing::released(name))) == testing::released(name));
    for (const std::string& name : testing::released_files("state/repld.yaml.upgraded")) {
        const auto read = config::decode_upgraded(testing::released(name));
        REQUIRE(read);
        CHECK(config::encode(*read) == testing::released(name));
    }
}

TEST_CASE("compat: the record of slot copies is loaded whole") {
    const std::string name = GENERATE(from_range(testing::released_files("state/slot-copies")));
    INFO(name);
    const testing::temporary_directory state;
    testing::put_released(state.path() / "slot-copies", testing::released(name));
    test::fake_node daemon;
    daemon.config.paths.state = state.path();
    slot_store store(daemon.services);
    daemon.run(load_released(store));
    CHECK(store.record().owns("debezium"));
    CHECK_THAT(testing::lost(testing::released_json(name), api::encode(store.record())),
               Catch::Equals(""));
}

TEST_CASE("compat: a report of lost rows is read whole") {
    const std::string name = GENERATE(from_range(testing::released_files("state/lost/summary")));
    const json summary = testing::released_json(name);
    const std::string id = summary.at("id");
    const testing::temporary_directory reports;
    testing::put_released(reports.path() / (id + ".json"), testing::released(name));
    const auto report = lost::read_report(reports.path(), id);
    REQUIRE(report);
    CHECK_THAT(testing::lost(summary, api::encode(*report)), Catch::Equals(""));

    const std::string rows = testing::same_release(name, "state/lost/rows");
    CHECK(testing::released(rows).size() == report->rows_bytes);
    for (const std::string& line : testing::lines_of(rows)) {
        const auto row = api::decode<api::lost_row>(json::parse(line));
        REQUIRE(row);
        CHECK_THAT(testing::lost(json::parse(line), api::encode(*row)), Catch::Equals(""));
    }
}

TEST_CASE("compat: the last WAL record of a paused primary is read") {
    const std::string text = "2 0/3000148 0/30001C0 4000000000";
    const auto record = postgres::parse_fingerprint(text + "\n");
    REQUIRE(record == postgres::wal_fingerprint{2, lsn{0x3000148}, lsn{0x30001C0}, 4000000000});
    CHECK(postgres::encode(*record) == text);
}

TEST_CASE("compat: the record of a paused primary matches its data") {
    const std::string name = GENERATE(from_range(testing::released_files("state/paused-primary")));
    const testing::temporary_directory root;
    const auto control = testing::released_bytes(testing::same_release(name, "data/pg_control"));
    testing::put_released(root.path() / "pgdata/global/pg_control",
                          {reinterpret_cast<const char*>(control.data()), control.size()});
    testing::put_released(root.path() / "paused-primary", testing::released(name));
    test::fake_node daemon;
    daemon.config.paths.state = root.path();
    daemon.config.postgres.emplace().data_directory = root.path() / "pgdata";
    daemon.cluster.agreed->leader = daemon.cluster.id();
    daemon.cluster.agreed->paused.emplace();
    bool asked = false;
    maintenance_context context{daemon.cluster, daemon.peers, daemon.server, daemon.host,
                                daemon.events};
    context.confirm_pause = [&asked] { return refuse_confirmation(asked); };
    paused_primary_restart restart(context);
    daemon.run(restart.run());
    CHECK(asked);  // only a record that matches gets this far
}

TEST_CASE("compat: a raised limit is taken back to the operator's value") {
    const std::string name = GENERATE(from_range(testing::released_files("data/repld.limits")));
    const testing::temporary_directory data;
    testing::put_released(data.path() / "postgresql.conf", "");
    for (const std::string file : {"repld.limits", "postgresql.auto.conf"})
        testing::put_released(data.path() / file,
                              testing::released(testing::same_release(name, "data/" + file)));
    const auto changes = postgres::unneeded_overrides(data.path(), {});
    REQUIRE(changes);
    CHECK(*changes == postgres::setting_changes{{"max_connections", "70"}});
}

TEST_CASE("compat: the interrupted swap of a clone is undone, with its linked pg_wal") {
    namespace fs = std::filesystem;
    std::string journal = testing::released(
        GENERATE(from_range(testing::released_files("data/pgdata.repld-clone-swap"))));
    const testing::temporary_directory root;
    const std::string here = fs::canonical(root.path());
    for (auto at = journal.find("\"/lab/"); at != std::string::npos; at = journal.find("\"/lab/"))
        journal.insert(at + 1, here);
    std::vector<fs::path> paths;
    std::istringstream words(journal);
    for (std::string word; words >> std::quoted(word);)
        if (word.starts_with(here)) paths.emplace_back(word);
    REQUIRE(paths.size() == 7);
    const fs::path &live = paths[0], &old = paths[1], &staged = paths[2];
    const fs::path &wal = paths[4], &old_wal = paths[5], &staged_wal = paths[6];

    // The crash came when the old data and its WAL had been moved aside.
    for (const fs::path& file :
         {old / "global/old", staged / "global/new", old_wal / "old", staged_wal / "new"})
        testing::put_released(file, "");
    fs::create_directory_symlink(old_wal, old / "pg_wal");
    fs::create_directory_symlink(staged_wal, staged / "pg_wal");
    testing::put_released(staged.string() + "-swap", journal);

    REQUIRE(postgres::resume_clone_swap(live));
    CHECK(fs::exists(live / "global/old"));
    CHECK(fs::read_symlink(live / "pg_wal") == wal);
    CHECK(fs::exists(wal / "old"));
    CHECK_FALSE(fs::exists(staged.string() + "-swap"));
}

TEST_CASE("compat: a rewound node still knows the origin of its WAL") {
    const std::string name = GENERATE(from_range(testing::released_files("register/rewound")));
    INFO(name);
    const auto payload = storage::decode(testing::released(name));
    REQUIRE(payload);
    const auto read = protocol::decode_durable(*payload);
    REQUIRE(read);
    CHECK(read->origin.proven > 1);
    CHECK(read->origin.proven == json::parse(*payload).at("origin").at("proven"));
    CHECK(read->origin.source == read->state()->leader);
    CHECK_FALSE(read->origin.diverged);
}

TEST_CASE("compat: an unfit node stays unfit, for the same reason") {
    const std::string name = GENERATE(from_range(testing::released_files("state/fitness.json")));
    INFO(name);
    upgraded_node daemon(name, "fitness.json");
    fitness_watch watch(daemon.loading);
    daemon.run(watch.load());
    CHECK(watch.verdict() == fitness::unfit);
    const auto record = api::decode<fitness_record>(daemon.recorded);
    REQUIRE(record);
    REQUIRE(record->reasons.size() == 1);
    CHECK(record->reasons[0].kind == "pg_hba.conf");
    CHECK(record->reasons[0].is == api::difference::impact::blocking);
    CHECK_THAT(testing::lost(daemon.recorded, api::encode(*record)), Catch::Equals(""));
}

TEST_CASE("compat: events that were not delivered are taken over") {
    const std::string name = GENERATE(from_range(testing::released_files("state/events.json")));
    INFO(name);
    upgraded_node daemon(name, "events.json");
    const status_board board;
    metadata_keeper keeper(daemon.loading, board, {});
    daemon.run(keeper.load_saved_events());
    const auto& pending = daemon.events.history.pending();
    CHECK(std::ranges::count(pending, "server_start", &schema::event_row::event) > 0);
    json taken = json::array();
    for (const schema::event_row& row : pending) taken.push_back(encode_event(row));
    CHECK_THAT(testing::lost(daemon.recorded.at("events"), taken), Catch::Equals(""));
}

TEST_CASE("compat: an unfinished repair is read, and written as before") {
    const std::string name = GENERATE(from_range(testing::released_files("state/repair.json.")));
    INFO(name);
    const upgraded_node daemon(name, "repair.json");
    const std::filesystem::path state = daemon.state.path();
    CHECK(postgres::repair_unfinished(state));
    const auto record = postgres::read_repair(state);
    REQUIRE(record);
    CHECK(record->command.empty() == name.ends_with("discard"));
    CHECK(record->verify == name.ends_with("discard"));
    CHECK(postgres::repair_to_resume({record->data_directory, state}, 1));
    REQUIRE(postgres::write_repair({record->data_directory, state}, *record));
    const json written = json::parse(std::ifstream(state / "repair.json"));
    CHECK_THAT(testing::lost(daemon.recorded, written), Catch::Equals(""));
}

TEST_CASE("compat: a standby still knows the backlog of the primary's archiver") {
    const std::string name = GENERATE(from_range(testing::released_files("state/archive.json")));
    INFO(name);
    upgraded_node daemon(name, "archive.json");
    archive_store store(daemon.services);
    daemon.run(store.load());
    const api::archive_ledger& ledger = store.now().ledger;
    CHECK(ledger.behind);
    CHECK(ledger.waiting.begin < ledger.waiting.end);
    CHECK_THAT(testing::lost(daemon.recorded, api::encode(store.now())), Catch::Equals(""));
}
