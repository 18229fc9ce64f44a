#include "operations/upgrade/upgrade_journal.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>

#include "api/stored.hpp"
#include "postgres/datadir/layout.hpp"
#include "postgres/upgrade/upgrade_data.hpp"

namespace repld {

namespace {

// The phase `finishing` is stored as "serving" with the flag "served".
enum class stored_upgrade_step { preparing, replacing, serving };
constexpr auto wire_names(stored_upgrade_step) {
    return std::array{"preparing", "replacing", "serving"};
}

struct stored_upgrade_home {
    new_home home{};
    std::string values{};

    void fields(auto& field) {
        field.required("data", home.before.data);
        field.required("configuration", home.before.configuration);
        field.required("new_data", home.now.data);
        field.required("new_configuration", home.now.configuration);
        field.required("values", values);
    }
};

// If pg_wal is not a link, all four are empty.
struct stored_upgrade_wal {
    postgres::linked_dir dir{"pg_wal"};

    void fields(auto& field) {
        field.required("link", dir.link);
        field.required("folder", dir.target);
        field.required("old", dir.old);
        field.required("fresh", dir.staged);
    }
};

struct stored_upgrade {
    upgrade_journal journal{};
    stored_upgrade_step step{};
    bool served = false;
    std::optional<std::filesystem::path> place{};  // the first release stored none, and no home
    stored_upgrade_home home{};
    stored_upgrade_wal wal{};

    void fields(auto& field) {
        api::format_field(field, "format", 1);
        field.required("step", step);
        field.required("served", served);
        field.required("from", journal.from);
        field.required("to", journal.to);
        field.required("programs", journal.programs);
        field.required("named_programs", journal.named_programs);
        field.required("old", journal.old);
        field.required("options", journal.options);
        field.required("timeline", journal.timeline);
        field.required("system_identifier", journal.system_identifier);
        field("wal", wal);
        field("work", journal.pause);
        field("place", place);
        if (!place) return;
        field.required("home", home);
        field.required("makes_configuration", journal.owns_configuration);
    }
};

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
    const stored_upgrade stored{
        journal,
        static_cast<stored_upgrade_step>(std::min(journal.phase, operation::phase::serving)),
        journal.phase == operation::phase::finishing,
        journal.staged,
        {journal.home, config::encode(journal.home.values)},
        {journal.wal.value_or(postgres::linked_dir())}};
    return api::encode(stored).dump(2, ' ', false, json::error_handler_t::replace) + "\n";
}

result<upgrade_journal> decode_journal(const std::string& text) {
    constexpr const char* failure = "could not parse the upgrade journal";
    auto stored = api::decode_stored<stored_upgrade>(text, failure);
    if (!stored) return stored.error();
    upgrade_journal journal = std::move(stored->journal);
    journal.phase =
        stored->served ? operation::phase::finishing : static_cast<operation::phase>(stored->step);
    if (!stored->wal.dir.link.empty()) journal.wal = stored->wal.dir;
    if (!stored->place) return journal;
    auto values = config::decode_upgraded(stored->home.values);
    if (!values) return error{errc::corrupt, failure, "invalid field \"values\""};
    journal.staged = *stored->place;
    journal.home = stored->home.home;
    journal.home.from = journal.from;
    journal.home.values = std::move(*values);
    return journal;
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
