// The marks that tell PostgreSQL's archiver of its files. Where one is taken away for a while, a
// note in the state directory remembers it: a file without a mark counts as another server's to
// archive after a switchover. Every function blocks on the disk. Errors: io.
#pragma once

#include <filesystem>
#include <string>

#include "core/result.hpp"
#include "postgres/archive/archive_order.hpp"

namespace repld {

class archive_marks {
public:
    archive_marks(std::filesystem::path data_directory,
                  const std::filesystem::path& state_directory);

    [[nodiscard]] result<void> set(const std::string& name, postgres::archive_state wanted) const;
    // All files whose marks were taken away wait for the archiver again.
    [[nodiscard]] result<void> give_back() const;

private:
    std::filesystem::path data_;
    std::filesystem::path notes_;
};

}  // namespace repld
