#include "features/parameters/auth_journal.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "api/stored.hpp"
#include "async/disk_worker.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"
#include "platform/files.hpp"
#include "postgres/format/wal_scan.hpp"

namespace repld {

namespace {

constexpr std::size_t auth_journal_bytes_max = std::size_t{4} << 20U;
constexpr duration auth_recovery_limit = std::chrono::seconds(30);
constexpr duration auth_reload_interval = std::chrono::seconds(2);

// Checksums, because the rules may contain passwords.
struct journaled_auth_file {
    std::optional<std::uint32_t> before{};  // nothing: the file is new
    std::uint32_t after = 0;

    void fields(auto& field) {
        field("before", before);
        field.required("after", after);
    }
};

struct auth_journal_record {
    std::map<std::string, journaled_auth_file> files{};  // by path

    void fields(auto& field) {
        api::format_field(field, "format", 1);
        field.required("files", files);
    }
};

// Nothing: it does not exist.
result<std::optional<std::uint32_t>> auth_file_checksum(const std::filesystem::path& file) {
    const auto text = platform::read_file(file, auth_journal_bytes_max);
    if (!text && text.error().code != errc::refused) return text.error();
    std::optional<std::uint32_t> checksum;
    if (text) checksum = postgres::crc32c(*text);
    return checksum;
}

// replace_files() takes the first free number, so there is no gap before its copy.
result<std::filesystem::path> find_saved_original(const std::string& file, std::uint32_t checksum) {
    std::filesystem::path found;
    for (int number = 1;; ++number) {
        const std::filesystem::path saved = saved_original_path(file, number);
        if (std::error_code failed; !std::filesystem::exists(saved, failed)) break;
        if (const auto its = auth_file_checksum(saved); its && *its == checksum) found = saved;
    }
    if (found.empty())
        return error{errc::io, fmt::format(R"(the saved copy of "{}" is gone)", file)};
    return found;
}

result<void> restore_journaled_files(const std::filesystem::path& journal,
                                     const std::string& text) {
    const auto record = api::decode_stored<auth_journal_record>(
        text, fmt::format(R"(could not read "{}")", journal.string()));
    if (!record) return record.error();
    replaced_files replaced;
    for (const auto& [file, checksums] : record->files) {
        const auto present = auth_file_checksum(file);
        if (!present) return present.error();
        if (*present != checksums.after) continue;
        std::filesystem::path& original = replaced[file];
        if (!checksums.before) continue;
        const auto saved = find_saved_original(file, *checksums.before);
        if (!saved) return saved.error();
        original = *saved;
    }
    return restore_files(replaced);
}

class auth_recovery {
public:
    explicit auth_recovery(const node_services& node) : node_(node) {}

    task<void> restore() {
        const auto undone = co_await node_.host.disk.run(
            async::job(undo_auth_journal, auth_journal_file(node_)), auth_recovery_limit);
        needs_reload_ = undone && *undone;
        if (needs_reload_)
            node_.events.log.warning(
                R"(repld ended during "cluster hba": restored the previous authentication files)");
        if (!undone)
            node_.events.log.warning(fmt::format(
                R"(could not undo an unfinished "cluster hba": {})", undone.error().message));
    }

    task<void> reload() {
        const server_state state = node_.server->last().core.state;
        if (!needs_reload_ || state == server_state::none || state == server_state::stopped)
            co_return;
        const auto done = co_await node_.server->instance().reload(auth_recovery_limit);
        // An error in postgresql.conf does not keep the rules from loading.
        needs_reload_ = !done && done.error().code != errc::configuration;
    }

    [[nodiscard]] duration interval() const {
        return needs_reload_ ? auth_reload_interval : job::never;
    }

private:
    node_services node_;
    bool needs_reload_ = false;
};

}  // namespace

std::filesystem::path auth_journal_file(const node_services& node) {
    return node.host.config.paths.state / "hba.json";
}

result<void> write_auth_journal(const std::filesystem::path& journal, const file_texts& files) {
    auth_journal_record record;
    for (const auto& [file, text] : files) {
        const auto before = auth_file_checksum(file);
        if (!before) return before.error();
        const journaled_auth_file checksums{*before, postgres::crc32c(text)};
        if (checksums.before != checksums.after) record.files[file.string()] = checksums;
    }
    if (record.files.empty()) return {};
    return platform::write_file_durably(
        journal, api::encode(record).dump(-1, ' ', false, json::error_handler_t::replace),
        S_IRUSR | S_IWUSR);
}

result<bool> undo_auth_journal(const std::filesystem::path& journal) {
    const auto text = platform::read_file(journal, auth_journal_bytes_max);
    if (!text && text.error().code == errc::refused) return false;
    if (!text) return text.error();
    const auto restored = restore_journaled_files(journal, *text);
    // Also after an error: by a later start, the operator may rely on the new rules.
    const auto removed = platform::remove_file_durably(journal);
    if (!restored) return restored.error();
    if (!removed) return removed.error();
    return true;
}

void add_auth_journal_job(scheduler& jobs, const node_services& node) {
    const auto recovery = std::make_shared<auth_recovery>(node);
    jobs.add({.name = "unfinished cluster hba",
              .interval = [recovery] { return recovery->interval(); },
              .prepare = [recovery] { return recovery->restore(); },
              .run = [recovery] { return recovery->reload(); }});
}

}  // namespace repld
