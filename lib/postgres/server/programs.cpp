#include "postgres/server/programs.hpp"

#include <algorithm>
#include <fstream>

#include "core/utf8.hpp"
#include "logging/redact.hpp"

namespace repld::postgres {

process::command c_locale_command(std::vector<std::string> words) {
    process::command what(std::move(words));
    what.extra_env = {{"LC_ALL", "C"}};
    return what;
}

task<result<std::string>> program_output(process::command what, std::string purpose,
                                         duration limit) {
    auto outcome = co_await process::run_command(std::move(what), limit);
    auto done = process::require_success(std::move(outcome), purpose);
    if (done) co_return std::move(done->output);
    error why = done.error();
    why.detail = logging::redact(why.detail);
    co_return why;
}

task<result<void>> run_program(process::command what, std::string purpose, duration limit) {
    const auto output = co_await program_output(std::move(what), std::move(purpose), limit);
    if (!output) co_return output.error();
    co_return result<void>();
}

std::string file_tail(const std::filesystem::path& file, std::size_t bytes) {
    std::ifstream in(file, std::ios::binary | std::ios::ate);
    if (!in) return {};
    in.seekg(std::max<std::streamoff>(
        0, std::streamoff(in.tellg()) - static_cast<std::streamoff>(bytes)));
    std::string text(bytes, '\0');
    in.read(text.data(), static_cast<std::streamsize>(bytes));
    text.resize(static_cast<std::size_t>(in.gcount()));
    return valid_utf8(text);
}

}  // namespace repld::postgres
