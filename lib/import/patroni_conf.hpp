// Patroni's configuration, from its files and never from its store. Functions that take a path
// block on the disk.
#pragma once

#include <cstdint>
#include <filesystem>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/result.hpp"
#include "import/repmgr_conf.hpp"

namespace repld::import {

// Patroni's copy of the store's configuration, in the data directory.
inline constexpr const char* patroni_dynamic_file = "patroni.dynamic.json";

using environment = std::map<std::string, std::string>;

// A YAML value with the type that Patroni's parser gives it.
struct patroni_value {
    enum class kind { null, scalar, mapping };
    kind is = kind::null;
    bool truthy = false;  // of a scalar
    conf_entry entry{};
    std::map<std::string, patroni_value> children{};
    std::vector<patroni_value> items{};  // of a list
};

// Values are found by their path, such as "postgresql.listen". A list has one item per line.
class patroni_conf {
public:
    // A file, or a directory of files. Errors: io, configuration (with file and line).
    [[nodiscard]] static result<patroni_conf> load(const std::filesystem::path& path);
    // YAML or JSON. Mappings are merged, null removes a key, and anything else replaces it.
    // Errors: configuration.
    [[nodiscard]] result<void> add(const std::string& text, const std::string& file);
    // Applies the PATRONI_* variables. One that the import does not use keeps its name as the key.
    void add_environment(const environment& variables);
    // This local configuration, with what it inherits from the dynamic section "postgresql".
    [[nodiscard]] patroni_conf with_dynamic(const patroni_conf& dynamic) const;
    // Replaces a top-level section by that of `other`.
    void replace(const std::string& name, const patroni_conf& other);

    // Empty: it is not set.
    [[nodiscard]] std::string text(const std::string& key) const;
    [[nodiscard]] conf_entry entry(const std::string& key) const;
    [[nodiscard]] bool has(const std::string& key) const;
    [[nodiscard]] std::optional<std::int64_t> number(const std::string& key) const;
    // Patroni parses the text of some switches, such as synchronous_mode.
    [[nodiscard]] bool is_on(const std::string& key) const;
    // For most it takes Python's truth value, by which a quoted 'false' is true.
    [[nodiscard]] bool is_truthy(const std::string& key) const;
    // The names of the sections or values directly below `key`.
    [[nodiscard]] std::vector<std::string> names_in(const std::string& key) const;
    // The values below `key`, as a configuration of their own.
    [[nodiscard]] patroni_conf section(const std::string& key) const;
    // The same for each item of a list.
    [[nodiscard]] std::vector<patroni_conf> items(const std::string& key) const;
    // Every scalar and list.
    [[nodiscard]] std::map<std::string, conf_entry> entries() const;
    [[nodiscard]] const std::filesystem::path& path() const { return path_; }

private:
    [[nodiscard]] const patroni_value& at(std::string_view key) const;

    std::filesystem::path path_;
    patroni_value root_;
    std::size_t expanded_bytes_ = 0;
};

// The slot that Patroni keeps for a member. Pure.
[[nodiscard]] std::string patroni_slot_name(std::string_view member);

}  // namespace repld::import
