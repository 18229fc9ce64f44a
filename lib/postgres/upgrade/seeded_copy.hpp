// A standby's new data after a major upgrade (R40), without a clone: made of the primary's seed
// (upgrade_seed.hpp) and of links to its own old files.
#pragma once

#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "postgres/clone/clone_backup.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/upgrade/upgrade_seed.hpp"

namespace repld::postgres {

struct file_to_link {
    std::filesystem::path fresh{};  // relative to the new data
    std::filesystem::path old{};    // relative to the old
    std::uint64_t size = 0;         // at the primary
    bool operator==(const file_to_link&) const = default;
};

struct seeded_copy {
    seed_head head{};
    std::vector<file_to_link> links{};
};

// Reads a seed piece by piece, in any pieces, and writes its files below `place`. Blocks on the
// disk.
class seed_reader {
public:
    explicit seed_reader(std::filesystem::path place) : place_(std::move(place)) {}
    // Errors: corrupt, io. Nothing may be added after one.
    [[nodiscard]] result<void> add(std::string_view bytes);
    [[nodiscard]] bool complete() const { return ended_; }
    [[nodiscard]] seeded_copy& found() { return found_; }

private:
    result<void> take_line(const std::string& line);
    result<void> take_piece(std::string_view piece);
    [[nodiscard]] std::filesystem::path inside(const std::string& name) const;

    std::filesystem::path place_;
    std::string rest_{};
    bool begun_ = false;
    bool ended_ = false;
    std::filesystem::path file_{};  // the one that the next piece belongs to
    struct {
        std::uint64_t at = 0;
        std::uint64_t bytes = 0;  // 0: a line comes next
        std::uint32_t sum = 0;
    } piece_;
    seeded_copy found_{};
};

// The seed of the data with this identifier. Errors: those of the source; corrupt, refused (it is
// of other data), timed_out, io.
[[nodiscard]] task<result<std::shared_ptr<const seeded_copy>>> unpack_seed(
    clone_options options, copy_target to, std::uint64_t system_identifier, duration limit);

// Links the files of the data directory into the copy beside it. The old server may start again
// until one runs on the copy. Precondition: none runs. Errors: refused (why_no_links(), a file is
// missing or of another size), timed_out, io.
[[nodiscard]] task<result<void>> link_old_files(std::shared_ptr<const seeded_copy> copy,
                                                std::filesystem::path bin_directory,
                                                std::filesystem::path data_directory,
                                                disk_runner disk);

// The same without a look at the control file. Blocks on the disk. Errors: refused, io.
[[nodiscard]] result<void> link_all(const seeded_copy& copy,
                                    const std::filesystem::path& data_directory);

// Right before the copy takes the place of the data directory: no server has run there since
// link_old_files(). Blocks on the disk. Errors: refused, corrupt, io.
[[nodiscard]] result<void> check_unchanged(const seeded_copy& copy,
                                           const std::filesystem::path& data_directory);

// The files of the old data is the new server's: without its control file no server starts there,
// as pg_upgrade does it. Blocks on the disk. Errors: io.
[[nodiscard]] result<void> lock_old_data(const std::filesystem::path& old);
// Takes that back, where it was done. Precondition: no server has run on the new data. Blocks on
// the disk. Errors: io.
[[nodiscard]] result<void> unlock_old_data(const std::filesystem::path& old);

// The output of pg_controldata for a server that has stopped. Of a primary `end` is not known.
// Pure.
[[nodiscard]] stopped_server stopped_server_of(const control_data& control);

}  // namespace repld::postgres
