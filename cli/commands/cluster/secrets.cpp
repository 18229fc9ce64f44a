// `replctl cluster password` and `replctl cluster key`: secrets that change on all nodes at once.
#include <termios.h>
#include <unistd.h>

#include <cstdio>
#include <iostream>
#include <memory>

#include "api/secrets.hpp"
#include "commands/commands.hpp"
#include "core/utf8.hpp"
#include "output/outcome_view.hpp"
#include "output/text.hpp"
#include "platform/files.hpp"

namespace repld::cli {
namespace {

constexpr std::size_t file_bytes_max = 4096;
// Each node may have a slow disk.
constexpr duration rotation_limit = std::chrono::seconds(45);

struct password_options {
    std::string file;
    bool generate = false;
    bool dry_run = false;
};

// The terminal shows nothing that is typed as long as this lives.
class echo_off {
public:
    echo_off() {
        if (::tcgetattr(STDIN_FILENO, &before_) != 0) return;
        termios quiet = before_;
        quiet.c_lflag &= ~static_cast<tcflag_t>(ECHO);
        changed_ = ::tcsetattr(STDIN_FILENO, TCSAFLUSH, &quiet) == 0;
    }
    echo_off(const echo_off&) = delete;
    echo_off& operator=(const echo_off&) = delete;
    ~echo_off() {
        if (changed_) ::tcsetattr(STDIN_FILENO, TCSAFLUSH, &before_);
    }

private:
    termios before_{};
    bool changed_ = false;
};

std::string ask_silently(const char* prompt) {
    std::string typed;
    {
        const echo_off quiet;
        std::fputs(prompt, stderr);
        std::fflush(stderr);
        std::getline(std::cin, typed);
    }
    std::fputs("\n", stderr);
    return typed;
}

result<std::string> typed_password() {
    const std::string first = ask_silently("New password: ");
    if (first.empty()) return error{errc::usage, "no password entered; nothing was changed"};
    if (first != ask_silently("Enter it again: "))
        return error{errc::usage, "passwords do not match; nothing was changed"};
    return first;
}

// One line: of the file, of standard input, or typed.
result<std::string> read_password(const password_options& options) {
    std::string text;
    if (!options.file.empty() && options.file != "-") {
        auto read = platform::read_file(options.file, file_bytes_max);
        if (!read) return read.error();
        text = std::move(*read);
    } else if (options.file.empty() && ::isatty(STDIN_FILENO) == 1) {
        return typed_password();
    } else {
        std::getline(std::cin, text);
    }
    text = std::string(without_bom(text.substr(0, text.find('\n'))));
    if (text.ends_with('\r')) text.pop_back();
    if (text.empty())
        return error{errc::usage,
                     "the first line of the input contains no password",
                     {},
                     "Supply the password with --file or on standard input, or use --generate."};
    // The request is JSON, which would replace such bytes and so set another password.
    if (!is_utf8(text) || text.find('\0') != std::string::npos)
        return error{errc::usage, "the password is not valid UTF-8", {}, "Save the file as UTF-8."};
    return text;
}

exit_code run_password(session& s, const password_options& options) {
    api::password_request question{options.dry_run};
    if (!options.generate && !options.dry_run) {
        auto password = read_password(options);
        if (!password) return usage_error(s, password.error());
        question.password = std::move(*password);
    }
    return ask_and_show(s, to_request(question, effect::changes), {rotation_limit});
}

exit_code run_key(session& s, bool dry_run) {
    const api::key_request question{dry_run};
    return ask_and_show(s, to_request(question, effect::changes), {rotation_limit});
}

}  // namespace

void add_cluster_secrets(CLI::App* group, command& chosen) {
    auto* password =
        add_command(group, "password", "Change the password of repld's role on every node.",
                    "replctl cluster password --generate");
    auto changing = std::make_shared<password_options>();
    auto* file = password->add_option("--file", changing->file,
                                      "read the password from the first line of this file; \"-\" "
                                      "for standard input (default: prompt)");
    file->type_name("FILE");
    password->add_flag("--generate", changing->generate, "generate a random password")
        ->excludes(file);
    password->add_flag("--dry-run", changing->dry_run, "only check and report, change nothing");
    on_parsed(password, chosen, changing, run_password);

    auto* key = add_command(group, "key", "Rotate the cluster key on every node, without downtime.",
                            "replctl cluster key --dry-run");
    auto dry_run = std::make_shared<bool>(false);
    key->add_flag("--dry-run", *dry_run, "only check and report, change nothing");
    on_parsed(key, chosen, dry_run, run_key);
}

}  // namespace repld::cli
