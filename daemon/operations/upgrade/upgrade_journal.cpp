#include "operations/upgrade/upgrade_journal.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <array>

#include "platform/files.hpp"
#include "postgres/upgrade/upgrade_data.hpp"
#include "protocol/codec.hpp"

namespace repld {

namespace {

constexpr int journal_format = 1;
constexpr const char* journal_name = "upgrade.json";
constexpr std::size_t journal_bytes_max = 256 * 1024;
constexpr std::array journal_steps{"preparing", "replacing", "serving"};

nlohmann::json encode(const new_home& home) {
    return {{"data", home.before.data.string()},
            {"configuration", home.before.configuration.string()},
            {"new_data", home.now.data.string()},
            {"new_configuration", home.now.configuration.string()},
            {"values", config::encode(home.values)}};
}

nlohmann::json encode(const postgres::wal_elsewhere& wal) {
    return {{"link", wal.link.string()},
            {"folder", wal.folder.string()},
            {"old", wal.old.string()},
            {"fresh", wal.fresh.string()}};
}

postgres::wal_elsewhere decode_wal(const nlohmann::json& body) {
    using namespace protocol;
    return {text_field(body, "link"), text_field(body, "folder"), text_field(body, "old"),
            text_field(body, "fresh")};
}

new_home decode_home(const nlohmann::json& body, int from) {
    using namespace protocol;
    new_home home;
    home.from = from;
    home.before = {text_field(body, "data"), text_field(body, "configuration")};
    home.now = {text_field(body, "new_data"), text_field(body, "new_configuration")};
    auto values = config::decode_upgraded(text_field(body, "values"));
    if (!values) throw bad_field{"field \"values\" cannot be read"};
    home.values = std::move(*values);
    return home;
}

}  // namespace

std::string reason_of(const upgrade_journal& journal) {
    return "upgrade of PostgreSQL " + std::to_string(journal.from) + " to " +
           std::to_string(journal.to);
}

std::string encode(const upgrade_journal& journal) {
    const nlohmann::json body = {{"format", journal_format},
                                 {"step", journal_steps.at(static_cast<std::size_t>(journal.step))},
                                 {"served", journal.served},
                                 {"from", journal.from},
                                 {"to", journal.to},
                                 {"programs", journal.programs.string()},
                                 {"named_programs", journal.named_programs},
                                 {"home", encode(journal.home)},
                                 {"makes_configuration", journal.makes_configuration},
                                 {"place", journal.place.string()},
                                 {"old", journal.old.string()},
                                 {"wal", encode(journal.wal)},
                                 {"options", journal.options},
                                 {"timeline", journal.timeline},
                                 {"system_identifier", journal.system_identifier},
                                 {"work", journal.work}};
    return body.dump(2, ' ', false, nlohmann::json::error_handler_t::replace) + "\n";
}

result<upgrade_journal> decode_journal(const std::string& text) {
    using namespace protocol;
    try {
        const auto body = nlohmann::json::parse(text);
        if (const int format = number_field<int>(body, "format"); format != journal_format)
            throw bad_field{"its format is " + std::to_string(format) + ", this version reads " +
                            std::to_string(journal_format)};
        upgrade_journal journal;
        const std::string step = text_field(body, "step");
        const auto* const it = std::find(journal_steps.begin(), journal_steps.end(), step);
        if (it == journal_steps.end()) throw bad_field{"field \"step\" names no step"};
        journal.step = static_cast<upgrade_step>(it - journal_steps.begin());
        journal.served = bool_field(body, "served");
        journal.from = number_field<int>(body, "from");
        journal.to = number_field<int>(body, "to");
        journal.programs = text_field(body, "programs");
        journal.named_programs = text_field(body, "named_programs");
        if (body.contains("place")) {
            journal.home = decode_home(field(body, "home"), journal.from);
            journal.makes_configuration = bool_field(body, "makes_configuration");
            journal.place = text_field(body, "place");
        }
        journal.old = text_field(body, "old");
        if (body.contains("wal")) journal.wal = decode_wal(field(body, "wal"));
        journal.options = text_field(body, "options");
        journal.timeline = number_field<timeline_id>(body, "timeline");
        journal.system_identifier = number_field<std::uint64_t>(body, "system_identifier");
        if (body.contains("work")) journal.work = number_field<nonce>(body, "work");
        return journal;
    } catch (const bad_field& bad) {
        return error{errc::corrupt, "the journal of the upgrade cannot be read", bad.text};
    } catch (const nlohmann::json::exception& e) {
        return error{errc::corrupt, "the journal of the upgrade cannot be read", e.what()};
    }
}

result<std::optional<upgrade_journal>> read_journal(const std::filesystem::path& state_directory,
                                                    const std::filesystem::path& data) {
    const auto text = platform::read_file(state_directory / journal_name, journal_bytes_max);
    if (!text && text.error().code == errc::refused) return std::optional<upgrade_journal>();
    if (!text) return text.error();
    auto journal = decode_journal(*text);
    if (!journal) return journal.error();
    if (journal->place.empty()) {
        journal->home.before.data = journal->home.now.data = data;
        journal->place = postgres::upgrade_place(data);
    }
    return std::optional(std::move(*journal));
}

result<void> write_journal(const std::filesystem::path& state_directory,
                           const std::optional<upgrade_journal>& journal) {
    const auto path = state_directory / journal_name;
    if (!journal) return platform::remove_file_durably(path);
    return platform::write_file_durably(path, encode(*journal), S_IRUSR | S_IWUSR);
}

}  // namespace repld
