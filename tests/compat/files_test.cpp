// An upgraded daemon finds the traces of its predecessor: on disk, in the data directory, in the
// run directory; and its guard, which lives through the upgrade.
#include <sstream>

#include "config/upgraded_values.hpp"
#include "guard/note.hpp"
#include "guard/record.hpp"
#include "guard/wire.hpp"
#include "operations/restore/journal.hpp"
#include "operations/upgrade/upgrade_journal.hpp"
#include "poolers/pooler_record.hpp"
#include "postgres/format/member_mark.hpp"
#include "protocol/state_codec.hpp"
#include "released.hpp"
#include "slots/other_slots.hpp"
#include "storage/register_file.hpp"

using namespace repld;
using nlohmann::json;

namespace {

std::vector<std::byte> bytes_of(const std::string& hex) {
    std::vector<std::byte> bytes;
    for (std::size_t i = 0; i + 1 < hex.size(); i += 2)
        bytes.push_back(static_cast<std::byte>(std::stoi(hex.substr(i, 2), nullptr, 16)));
    return bytes;
}

std::vector<std::string> lines_of(const std::string& name) {
    std::istringstream text(testing::released(name));
    std::vector<std::string> lines;
    for (std::string line; std::getline(text, line);) lines.push_back(line);
    return lines;
}

}  // namespace

TEST_CASE("compat: the register of every state of a cluster is read, and written as before") {
    for (const std::string& name : testing::released_files("register/")) {
        INFO(name);
        const auto payload = storage::decode(testing::released(name));
        REQUIRE(payload);
        const auto read = protocol::decode_durable(*payload);
        REQUIRE(read);
        CHECK(testing::lost(json::parse(*payload), json::parse(protocol::encode_durable(*read))) ==
              "");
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
    const auto packets = lines_of(GENERATE(from_range(testing::released_files("guard/packets"))));
    CHECK(packets.size() >= 5);
    for (const std::string& packet : packets) {
        INFO(packet);
        const auto before = bytes_of(packet);
        const auto read = guard::decode(before);
        REQUIRE(std::holds_alternative<guard::message>(read));
        guard::packet out;
        const auto now = guard::encode(std::get<guard::message>(read), out);
        CHECK(std::vector<std::byte>(now.begin(), now.end()) == before);
    }
}

TEST_CASE("compat: what a guard has written down is read") {
    const std::string name = GENERATE(from_range(testing::released_files("guard/guard.deadline")));
    std::vector<std::byte> file;
    for (const std::string& line : lines_of(name)) {
        const auto row = line == "*" ? std::vector<std::byte>(64) : bytes_of(line);
        file.insert(file.end(), row.begin(), row.end());
    }
    const auto record = guard::newest_record(file);
    REQUIRE(record);
    CHECK(record->armed_until);
    CHECK(record->data_directory.view().ends_with("pgdata"));
    for (const std::string& note : testing::released_files("guard/guard.note"))
        CHECK(guard::read_note(testing::released(note)));
}

TEST_CASE("compat: the journal of an interrupted operation is read, and written as before") {
    const auto check_all = [](const std::string& prefix, const auto& decode_file) {
        for (const std::string& name : testing::released_files(prefix)) {
            INFO(name);
            const auto read = decode_file(testing::released(name));
            REQUIRE(read);
            CHECK(testing::lost(testing::released_json(name), json::parse(encode(*read))) == "");
        }
    };
    check_all("state/restored.json", decode_restore_journal);
    check_all("state/upgrade.json", decode_journal);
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
