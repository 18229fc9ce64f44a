#include "operations/upgrade/upgrade_journal.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>

#include "postgres/datadir/layout.hpp"
#include "postgres/upgrade/upgrade_data.hpp"
#include "protocol/codec.hpp"

namespace repld {

namespace {

constexpr int journal_format = 1;
// The phase `finishing` is stored as "serving" with the flag "served".
constexpr std::array journal_steps{"preparing", "replacing", "serving"};

nlohmann::json encode(const new_home& home) {
    return {{"data", home.before.data.string()},
            {"configuration", home.before.configuration.string()},
            {"new_data", home.now.data.string()},
            {"new_configuration", home.now.configuration.string()},
            {"values", config::encode(home.values)}};
}

// If pg_wal is not a link, all four are empty.
nlohmann::json encode(const postgres::linked_dir& wal) {
    return {{"link", wal.link.string()},
            {"folder", wal.target.string()},
            {"old", wal.old.string()},
            {"fresh", wal.staged.string()}};
}

std::optional<postgres::linked_dir> decode_wal(const nlohmann::json& body) {
    using namespace protocol;
    const postgres::linked_dir wal{"pg_wal", text_field(body, "link"), text_field(body, "folder"),
                                   text_field(body, "old"), text_field(body, "fresh")};
    return wal.link.empty() ? std::nullopt : std::optional(wal);
}

new_home decode_home(const nlohmann::json& body, int from) {
    using namespace protocol;
    new_home home;
    home.from = from;
    home.before = {text_field(body, "data"), text_field(body, "configuration")};
    home.now = {text_field(body, "new_data"), text_field(body, "new_configuration")};
    auto values = config::decode_upgraded(text_field(body, "values"));
    if (!values) throw bad_field{"invalid field \"values\""};
    home.values = std::move(*values);
    return home;
}

}  // namespace

std::string upgrade_journal::title() const {
    return fmt::format("upgrade of PostgreSQL {} to {}", from, to);
}

postgres::datadir_swap upgrade_journal::swap() const {
    // Tablespaces are not swapped: each version has its own subdirectory in them.
    postgres::datadir_swap plan{postgres::real_directory(home.before.data), old, staged};
    if (wal) plan.linked.push_back(*wal);
    plan.destination = postgres::real_directory(home.now.data);
    return plan;
}

std::string encode(const upgrade_journal& journal) {
    const operation::phase step = std::min(journal.phase, operation::phase::serving);
    const nlohmann::json body = {{"format", journal_format},
                                 {"step", journal_steps.at(static_cast<std::size_t>(step))},
                                 {"served", journal.phase == operation::phase::finishing},
                                 {"from", journal.from},
                                 {"to", journal.to},
                                 {"programs", journal.programs.string()},
                                 {"named_programs", journal.named_programs},
                                 {"home", encode(journal.home)},
                                 {"makes_configuration", journal.owns_configuration},
                                 {"place", journal.staged.string()},
                                 {"old", journal.old.string()},
                                 {"wal", encode(journal.wal.value_or(postgres::linked_dir()))},
                                 {"options", journal.options},
                                 {"timeline", journal.timeline},
                                 {"system_identifier", journal.system_identifier},
                                 {"work", journal.pause}};
    return body.dump(2, ' ', false, nlohmann::json::error_handler_t::replace) + "\n";
}

result<upgrade_journal> decode_journal(const std::string& text) {
    using namespace protocol;
    try {
        const auto body = nlohmann::json::parse(text);
        if (const int format = number_field<int>(body, "format"); format != journal_format)
            throw bad_field{
                fmt::format("its format is {}, but this version of repld reads format {}", format,
                            journal_format)};
        upgrade_journal journal;
        const std::string step = text_field(body, "step");
        const auto* const it = std::find(journal_steps.begin(), journal_steps.end(), step);
        if (it == journal_steps.end()) throw bad_field{"invalid field \"step\""};
        journal.phase = static_cast<operation::phase>(it - journal_steps.begin());
        if (bool_field(body, "served")) journal.phase = operation::phase::finishing;
        journal.from = number_field<int>(body, "from");
        journal.to = number_field<int>(body, "to");
        journal.programs = text_field(body, "programs");
        journal.named_programs = text_field(body, "named_programs");
        if (body.contains("place")) {
            journal.home = decode_home(field(body, "home"), journal.from);
            journal.owns_configuration = bool_field(body, "makes_configuration");
            journal.staged = text_field(body, "place");
        }
        journal.old = text_field(body, "old");
        if (body.contains("wal")) journal.wal = decode_wal(field(body, "wal"));
        journal.options = text_field(body, "options");
        journal.timeline = number_field<timeline_id>(body, "timeline");
        journal.system_identifier = number_field<std::uint64_t>(body, "system_identifier");
        if (body.contains("work")) journal.pause = number_field<nonce>(body, "work");
        return journal;
    } catch (const bad_field& bad) {
        return error{errc::corrupt, "could not parse the upgrade journal", bad.text};
    } catch (const nlohmann::json::exception& e) {
        return error{errc::corrupt, "could not parse the upgrade journal", e.what()};
    }
}

journal_file<upgrade_journal> upgrade_journal_file(const config::host_config& config,
                                                   journal_file<upgrade_journal>::disk_queue disk) {
    const auto decode = [data = config.postgres->data_directory](const std::string& text) {
        auto journal = decode_journal(text);
        // The first release named no directories.
        if (journal && journal->staged.empty()) {
            journal->home.before.data = journal->home.now.data = data;
            journal->staged = postgres::upgrade_place(data);
        }
        return journal;
    };
    return {config.paths.state / "upgrade.json", decode, std::move(disk)};
}

}  // namespace repld
