#include "postgres/upgrade/single_user.hpp"

#include <utility>
#include <vector>

namespace repld::postgres {

// The statements come by the standard input. As for pg_upgrade's own starts, nothing is archived,
// and the configuration may name the folder in which the data will serve.
process::command single_user_run(const std::filesystem::path& programs, const server_home& home,
                                 const std::string& statements_name) {
    std::vector<std::string> words{"/bin/sh",
                                   "-c",
                                   "exec \"$0\" \"$@\" < " + statements_name,
                                   (programs / "postgres").string(),
                                   "--single",
                                   "-D",
                                   home.data.string()};
    const auto set = [&words](const std::string& setting) {
        words.emplace_back("-c");
        words.push_back(setting);
    };
    for (const char* setting :
         {"archive_mode=off", "synchronous_commit=local", "shared_buffers=128MB", "huge_pages=off",
          "ssl=off", "external_pid_file=", "log_destination=stderr", "logging_collector=off",
          "lc_messages=C"})
        set(setting);
    if (!home.configuration.empty()) {
        set("config_file=" + (home.configuration / "postgresql.conf").string());
        set("data_directory=" + home.data.string());
    }
    words.emplace_back("template1");
    process::command what(std::move(words));
    what.extra_env = {{"LC_ALL", "C"}};
    what.working_dir = home.data;
    return what;
}

}  // namespace repld::postgres
