#include "postgres/client/causes.hpp"

#include <algorithm>

namespace repld::postgres {
namespace {

bool quotes_any(std::string_view output, std::initializer_list<std::string_view> phrases) {
    return std::ranges::any_of(phrases, [output](std::string_view phrase) {
        return output.find(phrase) != std::string_view::npos;
    });
}

}  // namespace

std::string_view last_fatal_line(std::string_view log) {
    std::string_view found;
    while (!log.empty()) {
        const std::string_view line = log.substr(0, log.find('\n'));
        log.remove_prefix(std::min(log.size(), line.size() + 1));
        if (quotes_any(line, {"FATAL:", "PANIC:"}) && !quotes_any(line, {"the database system is"}))
            found = line;
    }
    return found;
}

error_kind classify_error(std::string_view sqlstate, std::string_view message) {
    if (sqlstate.starts_with("28")) return error_kind::login_rejected;
    if (sqlstate == "53100") return error_kind::disk_full;
    if (sqlstate == "53300") return error_kind::too_many_connections;
    if (sqlstate == "53000" || sqlstate == "53200") return error_kind::out_of_resources;
    if (sqlstate == "54000" && quotes_any(message, {"wraparound"})) return error_kind::wraparound;
    // The postmaster sends an error only if fork() fails (report_fork_failure_to_client). libpq
    // withholds its text while it negotiates encryption.
    if (sqlstate.empty() &&
        quotes_any(message, {"could not fork", "sent an error response during"}))
        return error_kind::out_of_resources;
    if (!sqlstate.starts_with("XX") && !sqlstate.starts_with("58")) return error_kind::other;
    // These have no SQLSTATE of their own, at least in older releases.
    if (quotes_any(message, {"Cannot allocate memory"})) return error_kind::out_of_resources;
    if (sqlstate == "XX000" && quotes_any(message, {"could not write init file", "quota exceeded"}))
        return error_kind::disk_full;
    // Only a shared catalog affects the sessions of every database.
    return quotes_any(message, {"global/", "pg_authid", "pg_database"}) ? error_kind::data_damaged
                                                                        : error_kind::other;
}

error_kind classify_start_failure(std::string_view log) {
    const std::string_view line = last_fatal_line(log);
    if (quotes_any(line, {"No space left on device"})) return error_kind::disk_full;
    if (quotes_any(line, {"is not a child of this server's history",
                          "does not contain minimum recovery point"}))
        return error_kind::wal_mismatch;
    // pg_wal and tablespaces may be on a volume that is not mounted.
    const bool lacks_directory = quotes_any(line, {"could not open directory \"pg_"}) &&
                                 quotes_any(line, {"No such file"}) &&
                                 !quotes_any(line, {"pg_wal", "pg_tblspc/"});
    const bool corrupt = quotes_any(
        line, {"could not locate a valid checkpoint", "incorrect checksum in control file",
               "invalid page in block", "references to invalid pages", "has wrong magic"});
    return lacks_directory || corrupt ? error_kind::data_damaged : error_kind::other;
}

}  // namespace repld::postgres
