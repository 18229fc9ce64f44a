// The changes of a major upgrade on one host besides the data (R40). If packages keep versions
// apart, these are folders, units and values of repld.yaml.
#pragma once

#include <filesystem>
#include <functional>
#include <vector>

#include "async/asio.hpp"
#include "config/host_config.hpp"
#include "config/upgraded_values.hpp"
#include "core/result.hpp"
#include "postgres/upgrade/upgrade_home.hpp"

namespace repld {

class host_service;
struct node_services;

struct new_home {
    int from = 0;  // major version
    postgres::server_home before{};
    postgres::server_home now{};
    config::upgraded_values values{};  // of repld.yaml
    bool operator==(const new_home&) const = default;
    // False: the new data take the old one's place, and nothing else changes.
    [[nodiscard]] bool is_another() const;
};

// `configuration`: the folder of postgresql.conf, empty where that is in the data directory. Pure.
// Errors: configuration (a value that names the version in its own way; the key that has to be
// given), refused (a configuration in a place that no package uses, or two of them for one folder).
[[nodiscard]] result<new_home> derive_home(const config::postgres_section& postgres,
                                           const std::filesystem::path& configuration, int from,
                                           int to);

// The new home of this host. Its place is free, and its unit starts the server. Changes nothing.
// Errors: those of derive_home() and postgres::check_home(), io, timed_out.
[[nodiscard]] task<result<new_home>> find_home(host_service& host, int to);

// Once `move` has brought the data there, this daemon, its successors and its guard look for the
// server in its new home. Precondition: no server runs here. Errors: those of `move`, io,
// timed_out.
[[nodiscard]] task<result<void>> enter_home(const node_services& node, new_home home,
                                            std::function<result<void>()> move);

// Notes the present values on disk, before the old data are set aside. Until the new data are in
// place, repld.yaml is read with these values, and not with those of an earlier upgrade that
// somebody took back. Blocks on the disk. Errors: io.
[[nodiscard]] result<void> keep_home(const config::host_config& c, const new_home& home);

// Brings the old data back by `move`, and notes their home before. That note may fail, as on a full
// disk: the journal knows the way until the data are there, and then they tell themselves. Blocks
// on the disk. Errors: those of `move`.
[[nodiscard]] result<void> bring_home(const config::host_config& c, const new_home& home,
                                      const std::function<result<void>()>& move);

// The reverse of enter_home(): once `move` has brought the old data back, they are looked for in
// their home of before. Precondition and errors: as there.
[[nodiscard]] task<result<void>> return_home(const node_services& node, new_home home,
                                             std::function<result<void>()> move);

// The settings that are left out of a copy of the old configuration. `places`: of the new programs.
// After an error the copy must not be made: with such settings no server would start. Errors: those
// of postgres::find_programs() and find_unknown_settings().
[[nodiscard]] task<result<std::vector<postgres::unknown_setting>>> unknown_in_old(
    std::vector<std::filesystem::path> places, new_home home, duration limit);

// Moves a standby's data to the home of another version, right before a copy of that version
// takes their place. Precondition and errors: as above, and those of find_home() and
// unknown_in_old().
[[nodiscard]] task<result<void>> move_standby(const node_services& node, int to);

}  // namespace repld
