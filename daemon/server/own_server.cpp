#include "server/own_server.hpp"

#include "postgres/gate/gate_setting.hpp"

namespace repld {

namespace {

logging::level level_of(postgres::note_level l) {
    switch (l) {
        case postgres::note_level::debug: return logging::level::debug;
        case postgres::note_level::info: return logging::level::info;
        case postgres::note_level::warning: return logging::level::warning;
        case postgres::note_level::error: return logging::level::error;
    }
    return logging::level::info;
}

std::map<std::string, std::string> standby_settings_of(const config::standby_settings& own) {
    std::map<std::string, std::string> values;
    if (own.recovery_min_apply_delay)
        values["recovery_min_apply_delay"] =
            std::to_string(*own.recovery_min_apply_delay / std::chrono::milliseconds(1));
    if (!own.restore_command.empty()) values["restore_command"] = own.restore_command;
    if (!own.archive_cleanup_command.empty())
        values["archive_cleanup_command"] = own.archive_cleanup_command;
    return values;
}

}  // namespace

postgres::server_settings server_settings_of(const config::host_config& c, logging::logger& log) {
    const config::postgres_section& p = *c.postgres;
    postgres::server_settings s;
    s.data_directory = p.data_directory;
    s.bin_directory = p.bin_directory;
    s.state_directory = c.paths.state;
    s.gate_program = postgres::gate_program();
    if (!p.local_conninfo.empty()) s.local_conninfo = p.local_conninfo;
    s.service.start = p.service.start;
    s.service.stop = p.service.stop;
    s.service.restart = p.service.restart;
    s.service.reload = p.service.reload;
    s.service.promote = p.service.promote;
    s.standby = standby_settings_of(p.standby);
    s.note = [&log](postgres::note_level l, const std::string& text) {
        log.log(level_of(l), text);
    };
    return s;
}

}  // namespace repld
