#include "postgres/rewind/rewind_missing.hpp"

#include "postgres/format/controldata.hpp"
#include "postgres/server/wal_salvage.hpp"

namespace repld::postgres {

// pg_rewind writes the end of its source's WAL into the control file, as the point from which the
// data are consistent. On no other server are the data files ahead of the local WAL.
task<result<std::optional<wal_position>>> missing_after_rewind(local_server& server,
                                                               duration limit) {
    const server_settings& settings = server.settings();
    const auto control =
        co_await read_control_data(settings.bin_directory, settings.data_directory, limit);
    if (!control) co_return control.error();
    const wal_position needed{control->min_recovery_end_timeline, control->min_recovery_end};
    if (!needed.end.valid()) co_return std::optional<wal_position>();
    std::function<result<wal_position>()> look =
        [data = settings.data_directory, needed,
         from = wal_position{control->timeline, control->checkpoint},
         segment_size = control->wal_segment_size] {
            return find_end_of_history(data, from, needed.timeline, segment_size);
        };
    const auto end = co_await server.read_disk(std::move(look), limit);
    if (!end && end.error().code != errc::refused) co_return end.error();
    if (end && end->end >= needed.end) co_return std::optional<wal_position>();
    co_return std::optional(needed);
}

}  // namespace repld::postgres
