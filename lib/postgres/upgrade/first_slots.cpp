#include "postgres/upgrade/first_slots.hpp"

#include <sys/stat.h>

#include <system_error>
#include <utility>

#include "logging/redact.hpp"
#include "platform/files.hpp"
#include "postgres/client/connection.hpp"
#include "postgres/format/controldata.hpp"
#include "postgres/upgrade/single_user.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

namespace fs = std::filesystem;

constexpr const char* statements_name = "repld-slots.sql";
constexpr duration statements_limit = std::chrono::seconds(10);

// Each ends with its line.
std::string statements_of(const std::vector<std::string>& names) {
    std::string text;
    for (const std::string& name : names)
        text += "SELECT pg_catalog.pg_create_physical_replication_slot(" + quote_literal(name) +
                ", true)\n";
    return text;
}

}  // namespace

task<result<lsn>> make_first_slots(fs::path programs, server_home fresh,
                                   std::vector<std::string> names, disk_runner disk,
                                   duration limit) {
    std::function<result<void>()> put = [fresh, names] {
        return platform::write_file_durably(fresh.data / statements_name, statements_of(names),
                                            S_IRUSR | S_IWUSR);
    };
    if (auto written = co_await disk(std::move(put), statements_limit); !written)
        co_return std::move(written).error();
    process::command what = single_user_run(programs, fresh, statements_name);
    auto ran = co_await process::run_command(std::move(what), limit);
    const std::string said = ran ? logging::redact(ran->output) : std::string();
    const auto done = process::require_success(std::move(ran), "make replication slots");
    const auto control = co_await read_control_data(programs, fresh.data, statements_limit);
    if (!control) co_return control.error();
    if (control->state != cluster_state_on_disk::shut_down)
        co_return error{errc::io, "the new server did not end in order",
                        done ? said : done.error().detail};
    std::function<result<void>()> look = [fresh, names, said]() -> result<void> {
        if (auto gone = platform::remove_file_durably(fresh.data / statements_name); !gone)
            return gone;
        std::error_code failed;
        for (const std::string& name : names)
            if (!fs::exists(fresh.data / "pg_replslot" / name / "state", failed))
                return error{errc::refused, "could not make replication slot \"" + name + "\"",
                             said};
        return {};
    };
    if (auto there = co_await disk(std::move(look), statements_limit); !there)
        co_return std::move(there).error();
    if (!done) co_return error{errc::refused, done.error().message, done.error().detail};
    co_return control->redo;
}

}  // namespace repld::postgres
