#include "operations/restore/target.hpp"

#include <spdlog/fmt/fmt.h>

#include <limits>

#include "api/codec.hpp"
#include "platform/time_text.hpp"

namespace repld {

namespace {

constexpr std::int64_t us_per_second = 1'000'000;
// PostgreSQL's MAXFNAMELEN, with its end.
constexpr std::size_t restore_point_max = 63;

}  // namespace

nlohmann::json encode(const restore_target& target) {
    api::recovery_target wire{
        .typed = target.typed, .exclusive = target.exclusive, .timeline = target.timeline};
    switch (target.is) {
        case restore_target::kind::time: wire.time_us = target.time_us; break;
        case restore_target::kind::position: wire.lsn = to_string(target.position); break;
        case restore_target::kind::name: wire.name = target.name; break;
        case restore_target::kind::latest: wire.latest = true; break;
    }
    return api::encode(wire);
}

result<restore_target> decode_target(const nlohmann::json& body) {
    const auto wire = api::decode<api::recovery_target>(body, api::strictness::strict);
    if (!wire) return error{errc::usage, "no recovery target was specified"};
    return parse_target(*wire);
}

result<restore_target> parse_target(const api::recovery_target& wire) {
    if (wire.timeline < 0 || wire.timeline > std::numeric_limits<std::int32_t>::max())
        return error{errc::usage, fmt::format("invalid timeline {}", wire.timeline)};
    restore_target target{.typed = wire.typed,
                          .exclusive = wire.exclusive,
                          .timeline = static_cast<timeline_id>(wire.timeline)};
    if (wire.latest) {
        target.is = restore_target::kind::latest;
        if (!target.exclusive) return target;
        return error{errc::usage, "--exclusive cannot be used with --to latest"};
    }
    if (wire.time_us) {
        target.time_us = *wire.time_us;
        if (target.time_us > 0) return target;
    } else if (wire.lsn) {
        target.is = restore_target::kind::position;
        target.position = parse_lsn(*wire.lsn).value_or(lsn{});
        if (target.position.valid()) return target;
    } else if (wire.name) {
        target.is = restore_target::kind::name;
        target.name = *wire.name;
        if (!target.name.empty() && target.name.size() <= restore_point_max &&
            target.name.find_first_of("\r\n") == std::string::npos)
            return target;
    }
    return error{
        errc::usage, fmt::format("invalid recovery target \"{}\"", target.typed),
        "A target is a time, a WAL position such as 0/3000148, or the name of a restore point."};
}

std::string utc_text(std::int64_t us_since_1970) {
    const std::chrono::seconds whole(us_since_1970 / us_per_second);
    std::string fraction = std::to_string(us_since_1970 % us_per_second + us_per_second).substr(1);
    while (!fraction.empty() && fraction.back() == '0') fraction.pop_back();
    return platform::utc_text(whole, "%F %T") + (fraction.empty() ? "" : "." + fraction) + "+00";
}

std::string describe(const restore_target& target) {
    const std::string before = target.exclusive ? "just before " : "";
    switch (target.is) {
        case restore_target::kind::time: return before + utc_text(target.time_us);
        case restore_target::kind::position:
            return fmt::format("{}WAL position {}", before, to_string(target.position));
        case restore_target::kind::name:
            return fmt::format("{}restore point \"{}\"", before, target.name);
        case restore_target::kind::latest: return "the end of the archive";
    }
    return before + target.typed;
}

// Only one of the targets may be named in the file, also as an empty one.
postgres::setting_changes recovery_settings(const restore_target& target) {
    postgres::setting_changes changes{{"recovery_target", std::nullopt},
                                      {"recovery_target_time", std::nullopt},
                                      {"recovery_target_lsn", std::nullopt},
                                      {"recovery_target_name", std::nullopt},
                                      {"recovery_target_xid", std::nullopt}};
    switch (target.is) {
        case restore_target::kind::time:
            changes["recovery_target_time"] = utc_text(target.time_us);
            break;
        case restore_target::kind::position:
            changes["recovery_target_lsn"] = to_string(target.position);
            break;
        case restore_target::kind::name: changes["recovery_target_name"] = target.name; break;
        case restore_target::kind::latest: break;
    }
    changes["recovery_target_inclusive"] = target.exclusive ? "off" : "on";
    changes["recovery_target_timeline"] =
        target.timeline != 0 ? std::to_string(target.timeline) : "latest";
    changes["recovery_target_action"] = "promote";
    return changes;
}

}  // namespace repld
