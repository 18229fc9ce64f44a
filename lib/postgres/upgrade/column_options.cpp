#include "postgres/upgrade/column_options.hpp"

#include <sys/stat.h>

#include <utility>

#include "logging/redact.hpp"
#include "platform/files.hpp"
#include "postgres/upgrade/single_user.hpp"
#include "process/runner.hpp"

namespace repld::postgres {
namespace {

constexpr const char* option_statements_name = "repld-options.sql";
constexpr duration option_statements_limit = std::chrono::seconds(10);

std::string quoted_option(const std::string& name) {
    std::string text = "\"";
    for (const char c : name) text += c == '"' ? std::string("\"\"") : std::string(1, c);
    return text + "\"";
}

}  // namespace

// Each has a transaction of its own: a refusal ends it.
std::string statements_for_options(const std::vector<std::string>& options) {
    std::string text;
    for (const std::string& name : options) {
        if (name.find('\n') != std::string::npos) continue;
        text +=
            "BEGIN\nCREATE TABLE public.repld_options (a int)\n"
            "ALTER TABLE public.repld_options ALTER COLUMN a SET (" +
            quoted_option(name) + " = 1)\nROLLBACK\n";
    }
    return text;
}

std::vector<std::string> refused_options(std::string_view said,
                                         const std::vector<std::string>& options) {
    std::vector<std::string> refused;
    for (const std::string& name : options)
        if (said.find("unrecognized parameter \"" + name + "\"") != std::string_view::npos)
            refused.push_back(name);
    return refused;
}

task<result<std::vector<std::string>>> unknown_column_options(std::filesystem::path programs,
                                                              server_home fresh,
                                                              std::vector<std::string> options,
                                                              disk_runner disk, duration limit) {
    const std::filesystem::path file = fresh.data / option_statements_name;
    std::function<result<void>()> put = [file, text = statements_for_options(options)] {
        return platform::write_file_durably(file, text, S_IRUSR | S_IWUSR);
    };
    if (auto written = co_await disk(std::move(put), option_statements_limit); !written)
        co_return std::move(written).error();
    process::command what = single_user_run(programs, fresh, option_statements_name);
    auto ran = co_await process::run_command(std::move(what), limit);
    const auto done =
        process::require_success(std::move(ran), "ask the new version for options of columns");
    std::function<result<void>()> drop = [file] { return platform::remove_file_durably(file); };
    const auto gone = co_await disk(std::move(drop), option_statements_limit);
    if (!done) {
        error why = done.error();
        why.detail = logging::redact(why.detail);
        co_return why;
    }
    if (!gone) co_return gone.error();
    co_return refused_options(done->output, options);
}

}  // namespace repld::postgres
