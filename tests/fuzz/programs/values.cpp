// Small texts that people type or that the system prints: durations, sizes, endpoints, WAL
// positions, cluster settings, process titles, /proc/<pid>/stat.
// Input: the text.
#include "config/endpoint.hpp"
#include "core/settings.hpp"
#include "core/types.hpp"
#include "core/units.hpp"
#include "fuzz.hpp"
#include "postgres/server/server_title.hpp"
#include "process/proc_table.hpp"

namespace repld::fuzz {

namespace {

void try_units(std::string_view text) {
    if (const auto length = parse_duration(text)) {
        require(*length >= duration::zero(), "a duration is never negative");
        const auto again = parse_duration(format_duration(*length));
        require(again.has_value() && *again == *length, "a duration comes back as it was");
    }
    if (const auto size = parse_size(text)) {
        const auto again = parse_size(format_size(*size));
        require(again.has_value() && *again == *size, "a size comes back as it was");
    }
    if (const auto position = parse_lsn(text)) {
        require(parse_lsn(to_string(*position)) == position, "a position comes back as it was");
    }
    if (const auto place = config::parse_endpoint(text)) {
        const auto again = config::parse_endpoint(config::to_string(*place));
        require(again.has_value() && *again == *place, "an endpoint comes back as it was");
        require(place->port != 0 && !place->host.empty(), "an endpoint is somewhere");
    }
}

// Every setting, alone and as the whole set is written down and read again.
void try_settings(std::string_view text) {
    const cluster_settings defaults;
    for (const auto& row : list_settings(defaults)) {
        const auto changed = with_setting(defaults, row.key, text);
        if (!changed) continue;
        (void)check_relations(*changed);
        cluster_settings again;
        for (const auto& shown : list_settings(*changed)) {
            auto next = with_setting(again, shown.key, shown.value);
            require(next.has_value(), "a setting that is shown can be typed");
            again = *next;
        }
        require(again == *changed, "settings come back as they were");
    }
}

}  // namespace

void try_input(std::string_view input) {
    try_units(input);
    if (input.size() < 256) try_settings(input);
    require(!(postgres::is_walreceiver_title(input) && postgres::is_startup_title(input)),
            "a process has one role");
    if (const auto found = process::parse_stat(std::string(input)))
        require(input.find(found->comm) != std::string_view::npos, "a name is not made up");
}

}  // namespace repld::fuzz
