#include "confirm.hpp"

#include <unistd.h>

#include <cstdio>
#include <iostream>

#include "commands.hpp"
#include "json_view.hpp"

namespace repld::cli {

result<void> confirm(const session& s, const std::string& question, const std::string& word) {
    if (isatty(STDIN_FILENO) != 1 || isatty(STDERR_FILENO) != 1) {
        return error{errc::usage,
                     "this has to be confirmed, and there is no terminal to ask at",
                     {},
                     "Give --yes where a script has made sure of it."};
    }
    s.out.remark(question);
    std::fprintf(stderr, "Type %s to go on: ", word.c_str());
    std::fflush(stderr);
    std::string typed;
    if (!std::getline(std::cin, typed) || typed != word) {
        return error{errc::refused, "not confirmed; nothing was changed"};
    }
    return {};
}

exit_code confirm_consequences(session& s, const request& question, const std::string& heading) {
    request rehearsal{question.command, effect::reads};
    rehearsal.args = question.args;
    rehearsal.args["dry_run"] = true;
    auto [code, answer] = ask(s, rehearsal, {reading_limit});
    if (!answer) return code;
    std::string text = heading;
    for (const auto& line : array_of(answer->result, "consequences"))
        text += "\n - " + text_of(line);
    const auto sure = confirm(s, text, text_of(answer->result, "node"));
    if (sure) return exit_code::done;
    s.out.fail(sure.error());
    return exit_code_of(sure.error().code);
}

}  // namespace repld::cli
