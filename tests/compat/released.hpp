// The files that record.py has made from the released commits.
#pragma once

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>
#include <vector>

#include <boost/algorithm/string/replace.hpp>
#include <nlohmann/json.hpp>

#include "catch.hpp"
#include "platform/files.hpp"
#include "unit/process/temporary_directory.hpp"

namespace repld::testing {

// The names, for released(), of the files of all commits whose path begins with `prefix`.
inline std::vector<std::string> released_files(const std::string& prefix) {
    std::vector<std::string> names;
    for (const auto& commit : std::filesystem::directory_iterator(REPLD_RELEASED))
        for (const auto& file : std::filesystem::recursive_directory_iterator(commit))
            if (file.is_regular_file() &&
                file.path().lexically_relative(commit).string().starts_with(prefix))
                names.push_back(file.path().lexically_relative(REPLD_RELEASED).string());
    INFO(prefix);
    REQUIRE(!names.empty());
    std::sort(names.begin(), names.end());
    return names;
}

inline std::string released(const std::string& name) {
    std::ifstream file(std::string(REPLD_RELEASED) + "/" + name, std::ios::binary);
    INFO("tests/compat/released/" << name);
    REQUIRE(file.is_open());
    std::stringstream text;
    text << file.rdbuf();
    return text.str();
}

inline nlohmann::json released_json(const std::string& name) {
    return nlohmann::json::parse(released(name));
}

inline std::vector<std::byte> bytes_of(const std::string& hex) {
    std::vector<std::byte> bytes;
    for (std::size_t i = 0; i + 1 < hex.size(); i += 2)
        bytes.push_back(static_cast<std::byte>(std::stoi(hex.substr(i, 2), nullptr, 16)));
    return bytes;
}

inline std::vector<std::string> lines_of(const std::string& name) {
    std::istringstream text(released(name));
    std::vector<std::string> lines;
    for (std::string line; std::getline(text, line);) lines.push_back(line);
    return lines;
}

// Reverses hex_lines() of scrub.py.
inline std::vector<std::byte> released_bytes(const std::string& name) {
    std::vector<std::byte> file;
    for (const std::string& line : lines_of(name)) {
        const auto row = line == "*" ? std::vector<std::byte>(64) : bytes_of(line);
        file.insert(file.end(), row.begin(), row.end());
    }
    return file;
}

// The name of another file of the same commit.
inline std::string same_release(const std::string& name, const std::string& other) {
    return name.substr(0, name.find('/') + 1) + other;
}

inline void put_released(const std::filesystem::path& file, const std::string& content) {
    std::filesystem::create_directories(file.parent_path());
    std::ofstream(file, std::ios::binary) << content;
}

// A temporary directory in place of "/lab", with the files of the commit that `name` is of.
class released_lab {
public:
    explicit released_lab(const std::string& name) : commit_(same_release(name, "")) {}

    [[nodiscard]] std::filesystem::path at(const std::string& path) const {
        return std::filesystem::canonical(root_.path()) / path;
    }
    [[nodiscard]] std::string text(const std::string& name) const {
        return boost::replace_all_copy(released(commit_ + name), "/lab/", at("").string());
    }
    // Puts a file or a directory of the commit into `folder`, and undoes Recorder.keep().
    void put(const std::string& name, const std::filesystem::path& folder) const {
        namespace fs = std::filesystem;
        const fs::path from = fs::path(REPLD_RELEASED) / commit_ / name;
        const fs::path to = folder / from.filename();
        fs::create_directories(folder);
        if (fs::is_directory(from)) {
            for (const auto& entry : fs::directory_iterator(from))
                put(name + "/" + entry.path().filename().string(), to);
        } else if (name.ends_with(".link")) {
            fs::create_symlink(text(name), folder / from.stem());
        } else {
            put_released(to, text(name));
            fs::permissions(to, fs::perms::owner_read | fs::perms::owner_write);
        }
    }

private:
    temporary_directory root_;
    std::string commit_;
};

inline std::string content_of(const std::filesystem::path& file) {
    return platform::read_file(file, std::size_t{1} << 20U).value_or("(unreadable)");
}

// The first place of `now` that an older reader misses or finds changed, or "". More members of
// an object are welcome.
inline std::string lost(const nlohmann::json& before, const nlohmann::json& now,
                        const std::string& at = "") {
    if (before.is_object() && now.is_object()) {
        for (const auto& [key, value] : before.items()) {
            if (!now.contains(key)) return at + "/" + key + " is gone";
            if (auto found = lost(value, now[key], at + "/" + key); !found.empty()) return found;
        }
        return {};
    }
    if (before.is_array() && now.is_array() && before.size() == now.size()) {
        for (std::size_t i = 0; i < before.size(); ++i)
            if (auto found = lost(before[i], now[i], at + "/" + std::to_string(i)); !found.empty())
                return found;
        return {};
    }
    return before == now ? "" : at + " was " + before.dump() + " and is " + now.dump();
}

}  // namespace repld::testing
