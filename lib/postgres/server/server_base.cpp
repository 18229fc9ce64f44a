#include "postgres/server/server_base.hpp"

#include "postgres/format/settings_file.hpp"
#include "process/proc_table.hpp"

namespace repld::postgres {

task<result<std::optional<postmaster_process>>> server_base::find(duration limit) {
    std::function<result<std::optional<postmaster_process>>()> look =
        [directory = settings.data_directory] { return find_postmaster(directory); };
    auto found = co_await looking.run(std::move(look), limit);
    if (found && found->has_value()) last_postmaster = {(*found)->file.pid, (*found)->start_ticks};
    co_return found;
}

task<result<std::vector<server_process>>> server_base::living(duration limit) {
    return living_server_processes(looking, settings.data_directory, limit);
}

task<result<std::optional<std::string>>> server_base::stored_setting(std::string name,
                                                                     duration limit) {
    std::function<result<std::optional<std::string>>()> look =
        [directory = settings.data_directory, name] { return read_auto_setting(directory, name); };
    co_return co_await looking.run(std::move(look), limit);
}

std::vector<server_process> server_base::known_processes() const {
    std::vector<server_process> known;
    if (!lives(last_postmaster)) return known;
    const auto kind =
        is_killed(last_postmaster) ? server_process_kind::child : server_process_kind::postmaster;
    known.push_back({last_postmaster.pid, last_postmaster.start_ticks, "postgres", kind, true});
    if (const auto children = process::children_of(last_postmaster.pid)) {
        for (const auto& child : *children)
            known.push_back(
                {child.pid, child.start_ticks, child.comm, server_process_kind::child, true});
    }
    return known;
}

task<result<void>> server_base::signal(int number, duration limit) {
    auto alive = co_await find(limit);
    if (!alive) co_return std::move(alive).error();
    if (!alive->has_value()) co_return result<void>{};
    co_return signal_process(executor, last_postmaster, number);
}

}  // namespace repld::postgres
