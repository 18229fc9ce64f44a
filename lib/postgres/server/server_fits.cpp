// Checks that the data directory belongs to this node and to the version of this host's programs,
// before anything in it is changed (fault O6).
#include <spdlog/fmt/fmt.h>

#include <optional>

#include "async/disk_worker.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/format/programs.hpp"
#include "postgres/server/server_start.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

constexpr duration version_limit = 5s;

result<void> fits(const std::filesystem::path& directory, int programs,
                  const std::optional<mark_owner>& owner) {
    const auto version = data_directory_version(directory);
    if (version && programs != 0 && *version != programs) {
        return error{errc::configuration,
                     "cannot start PostgreSQL: its programs are of another major version",
                     fmt::format(R"("{}" is of version {}, the programs are of version {}.)",
                                 directory.string(), *version, programs),
                     "Set postgres.bin_directory; nothing was touched."};
    }
    // If it cannot be read, the start itself reports that.
    const auto identifier = stored_system_identifier(directory);
    if (owner && identifier && *identifier != owner->system_identifier) {
        return error{errc::refused,
                     "cannot start PostgreSQL: the data directory holds another cluster",
                     fmt::format(R"("{}" has system identifier {}, this node's cluster has {}.)",
                                 directory.string(), *identifier, owner->system_identifier),
                     "Put the right one in its place, or clone this node; nothing was touched."};
    }
    return {};
}

}  // namespace

task<void> server_starter::learn_versions() {
    const auto known =
        co_await server_programs_version(server_.settings.bin_directory, version_limit);
    if (known) programs_ = *known;
    co_await fit_programs(version_limit);
}

task<void> server_starter::fit_programs(duration limit) {
    const auto version = co_await server_.looking.run(
        async::job(data_directory_version, server_.settings.data_directory), limit);
    if (!version || *version == programs_ || programs_ == 0 || !server_.settings.other_programs)
        co_return;
    auto places = server_.settings.other_programs(*version);
    const auto found = co_await find_programs(std::move(places), *version, limit);
    if (!found) co_return;
    server_.note(note_level::info,
                 fmt::format(R"(the data are of PostgreSQL {}: uses the programs in "{}")",
                             *version, found->string()));
    server_.settings.bin_directory = *found;
    programs_ = *version;
    link_.forget_version();
}

task<result<void>> server_starter::check_fits(duration limit) {
    if (programs_ == 0) {
        const auto known =
            co_await server_programs_version(server_.settings.bin_directory, version_limit);
        if (known) programs_ = *known;
    }
    co_await fit_programs(version_limit);
    co_return co_await server_.looking.run(
        async::job(fits, server_.settings.data_directory, programs_, mark_.owner()), limit);
}

}  // namespace repld::postgres
