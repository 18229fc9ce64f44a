// pg_wal of a server that gets another major version, where it is a link to a disk of its own: the
// WAL of both versions stays there. Every function blocks on the disk.
#pragma once

#include <filesystem>
#include <string>

#include "core/result.hpp"

namespace repld::postgres {

struct wal_elsewhere {
    std::filesystem::path link{};    // its text, as the owner made it; empty: pg_wal is no link
    std::filesystem::path folder{};  // where it leads
    std::filesystem::path old{};     // the place for the old WAL
    std::filesystem::path fresh{};   // the place where the new WAL grows
    bool operator==(const wal_elsewhere&) const = default;
};

// Why the WAL cannot change places; empty: it can.
[[nodiscard]] std::string wrong_wal(const std::filesystem::path& data_directory);
// Errors: io.
[[nodiscard]] result<wal_elsewhere> find_wal(const std::filesystem::path& data_directory);

// Each of these may be called again after half of it was done, and does nothing where pg_wal is no
// link. Precondition: no server runs on either. Errors: io.

// `old`, `fresh`: the data directories of both versions. The new one will be `data_directory`.
[[nodiscard]] result<void> bring_wal(const wal_elsewhere& wal, const std::filesystem::path& old,
                                     const std::filesystem::path& fresh,
                                     const std::filesystem::path& data_directory);
// Undoes bring_wal() from any point that it has reached: the old data have their WAL again.
[[nodiscard]] result<void> take_wal_back(const wal_elsewhere& wal,
                                         const std::filesystem::path& old);
// Removes the WAL of the new version. Precondition: the old WAL is in its place.
[[nodiscard]] result<void> drop_fresh_wal(const std::filesystem::path& old);

// Makes a relative link to pg_wal absolute: the data directory moves to another folder.
[[nodiscard]] result<void> fix_wal_link(const std::filesystem::path& data_directory);

}  // namespace repld::postgres
