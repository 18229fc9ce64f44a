// Checks on a host that is about to join, before anything is changed.
#pragma once

#include <functional>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "async/asio.hpp"
#include "core/result.hpp"

namespace repld {

class local_node;

// Configuration files outside of the data directory stay as they are on this host. Their values are
// used, not those of the primary's files.
[[nodiscard]] task<std::optional<error>> wrong_standby_settings(local_node& here,
                                                                nlohmann::json copied, bool clone);
// Unreadable folders on the primary make a copy impossible. Such folders on this host are only
// reported: they would hinder a later rewind, or a copy of this host.
[[nodiscard]] task<std::optional<error>> closed_folders(
    local_node& here, nlohmann::json source,
    std::function<void(std::string word, std::string text)> step);

}  // namespace repld
