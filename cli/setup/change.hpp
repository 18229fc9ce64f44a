// The changes that `replctl setup` can make, as values. Pure.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

#include "setup/facts.hpp"

namespace repld::cli::setup {

struct change {
    enum class kind {
        create_directory,
        create_file,  // fails if it exists
        prepend,      // these two create the file if necessary
        append,
        override_setting,    // one line, after the file's last one for that setting
        create_certificate,  // in the data directory at `path`
        run,
        reload_postgres
    };
    kind action = kind::run;
    std::filesystem::path path{};
    std::vector<std::string> lines{};  // for `run`, the arguments
    std::string owner = "root";        // these two apply to new files only
    mode_t mode = 0644;
    bool is_sudoers = false;  // visudo must accept the result
};

struct plan {
    std::vector<change> changes;
    std::vector<std::string> notices;
    std::vector<std::string> problems;  // the host is not ready until the operator fixes these
    bool restart_required = false;      // even after the changes
};

// The file's content after an edit. Keeps CRLF line ends.
[[nodiscard]] std::string edited_content(std::string content, const change& edit);

// Adds the edit, with setup's marker on each line. False: it has no lines.
bool add_marked(plan& result, change edit);

// Where a setting goes that no file has.
[[nodiscard]] std::filesystem::path settings_file_of(const server_facts& pg);

}  // namespace repld::cli::setup
