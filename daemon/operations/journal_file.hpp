// The journal of an operation: one file in the state directory, replaced atomically. `Entry` has
// operator== and a function encode(); the format is the operation's own.
#pragma once

#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "platform/files.hpp"

namespace repld {

template <class Entry>
class journal_file {
public:
    using decoder = std::function<result<Entry>(const std::string& text)>;
    // Must run jobs in order, also those that timed out: a late write may not overtake a newer one.
    using disk_queue =
        std::function<task<result<void>>(std::function<result<void>()> job, duration limit)>;

    journal_file(std::filesystem::path file, decoder decode, disk_queue disk)
        : file_(std::move(file)), decode_(std::move(decode)), disk_(std::move(disk)) {}

    [[nodiscard]] const std::filesystem::path& path() const { return file_; }

    // Nothing: there is no journal. Errors: corrupt, io, timed_out.
    task<result<std::optional<Entry>>> read(duration limit) const {
        const auto found = std::make_shared<std::optional<Entry>>();
        std::function<result<void>()> job = [found, file = file_, decode = decode_] {
            return load(file, decode, *found);
        };
        const auto done = co_await disk_(std::move(job), limit);
        if (!done) co_return done.error();
        co_return std::move(*found);
    }

    // Durable on success. An unchanged entry is not written again, so that a full disk does not
    // block an undo. Errors: io, timed_out (the write may still happen).
    task<result<void>> write(Entry entry, duration limit) const {
        std::function<result<void>()> job = [entry = std::move(entry), file = file_,
                                             decode = decode_] {
            std::optional<Entry> present;
            if (load(file, decode, present) && present == entry)
                return platform::sync_directory(file.parent_path());
            return platform::write_file_durably(file, encode(entry), 0600);
        };
        return disk_(std::move(job), limit);
    }

    task<result<void>> remove(duration limit) const {
        return disk_([file = file_] { return platform::remove_file_durably(file); }, limit);
    }

private:
    static constexpr std::size_t bytes_max = 256 * 1024;

    static result<void> load(const std::filesystem::path& file, const decoder& decode,
                             std::optional<Entry>& into) {
        const auto text = platform::read_file(file, bytes_max);
        if (!text) return text.error().code == errc::refused ? result<void>() : text.error();
        auto entry = decode(*text);
        if (!entry) return entry.error();
        into = std::move(*entry);
        return {};
    }

    std::filesystem::path file_;
    decoder decode_;
    disk_queue disk_;
};

}  // namespace repld
