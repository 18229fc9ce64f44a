// `cluster settings`.
#pragma once

#include "api/command.hpp"

namespace repld::api {

struct setting {
    std::string key;
    std::string value;
    // Absent in the response to a change.
    std::optional<std::string> default_value{};
    std::optional<std::string> meaning{};

    void fields(auto& field) {
        API_FIELDS(key, value);
        API_FIELDS_IF_SET(meaning);
        field.if_set("default", default_value);
    }
};

struct settings_response {
    std::vector<setting> settings;
    // Only in the response to a change.
    std::optional<std::string> key{};
    std::optional<std::string> old_value{};
    std::optional<std::string> new_value{};
    std::optional<bool> dry_run{};

    void fields(auto& field) {
        API_FIELDS(settings);
        API_FIELDS_IF_SET(key, dry_run);
        field.if_set("old", old_value);
        field.if_set("new", new_value);
    }
};

struct settings_request {
    static constexpr command_spec command{.name = "cluster settings",
                                          .callers = caller::cluster,
                                          .needs = condition::led,
                                          .runs_on = place::leader};
    using response = settings_response;

    std::string key;  // empty: all settings
    std::optional<std::string> value{};
    std::optional<bool> dry_run{};

    [[nodiscard]] bool is_read_only() const { return !value; }
    void fields(auto& field) { API_FIELDS_IF_SET(key, value, dry_run); }
};

}  // namespace repld::api
