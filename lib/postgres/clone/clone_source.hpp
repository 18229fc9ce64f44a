// The questions that a clone asks its source before it writes anything.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"
#include "postgres/clone/clone_progress.hpp"

namespace repld::postgres {

// A tablespace with a folder of its own. Those in the data directory need nothing.
struct source_tablespace {
    std::string oid{};
    std::string name{};
    std::filesystem::path location{};
    std::uint64_t bytes = 0;  // 0: not known
    bool operator==(const source_tablespace&) const = default;
};

struct clone_source {
    int major = 0;
    std::uint64_t system_identifier = 0;
    std::uint64_t bytes = 0;  // of the data directory without WAL; 0: not known
    // Its synchronous_standby_names has a "*": every connection that confirms WAL counts, with any
    // name.
    bool counts_everybody = false;
    source_settings settings{};
    std::vector<source_tablespace> tablespaces{};
};

// Whole megabytes, for people.
[[nodiscard]] std::string rounded_size(std::uint64_t bytes);

// Errors: those of connection::open() and query_simple().
[[nodiscard]] task<result<clone_source>> ask_clone_source(std::string conninfo_text);

}  // namespace repld::postgres
