// Exchanges a folder with one that has grown beside it. The folders are renamed. If the folder must
// stay (a mount point), its files are moved one by one. Each step may be repeated after a crash in
// the middle of it. Every function blocks on the disk. Precondition of the steps: no server runs on
// either folder.
#pragma once

#include <filesystem>

#include "core/result.hpp"

namespace repld::postgres {

struct folder_exchange {
    std::filesystem::path own{};    // where the server finds it
    std::filesystem::path old{};    // the place for the old files; in `own` where that stays
    std::filesystem::path fresh{};  // the new files, on the same disk
};

// Forward: the old files go aside, then the new ones come. Errors: io.
[[nodiscard]] result<void> set_aside(const folder_exchange& f);
[[nodiscard]] result<void> bring(const folder_exchange& f);
// Back, from any point that the way forward has reached. Errors: io.
[[nodiscard]] result<void> take_out(const folder_exchange& f);
[[nodiscard]] result<void> put_back(const folder_exchange& f);

}  // namespace repld::postgres
