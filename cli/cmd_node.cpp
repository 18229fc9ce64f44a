// `replctl node join` and `replctl witness join`: make this host a member of a cluster.
#include <unistd.h>

#include <iostream>
#include <memory>

#include "commands.hpp"
#include "config/typed_text.hpp"
#include "copy_options.hpp"
#include "if_needed.hpp"
#include "platform/files.hpp"

namespace repld::cli {
namespace {

struct join_options {
    std::string address;
    std::string token;
    std::string token_file;
    copy_options copy;
    std::string upstream;
    bool replace = false;
    bool replace_member = false;
    bool if_needed = false;
    bool dry_run = false;
};

enum class member_kind { data, witness };

void show_joined(const session& s, const json& result, bool dry_run) {
    std::string text = text_of(result, "text");
    if (text.empty()) {
        text = (dry_run ? "would join cluster \"" : "joined cluster \"") +
               text_of(result, "cluster") + "\" as node \"" + text_of(result, "node") + "\"";
        const std::string upstream = text_of(result, "upstream");
        if (!upstream.empty()) text += ", following \"" + upstream + "\"";
    }
    s.out.print(text + "\n");
    for (const auto& step : array_of(result, "steps")) s.out.print("  - " + text_of(step) + "\n");
}

void show_joined_csv(const session& s, const json& result) {
    table rows({"node", "cluster", "upstream"});
    rows.add({text_of(result, "node"), text_of(result, "cluster"), text_of(result, "upstream")});
    s.out.print(rows);
}

// Empty if none was given. Spaces, line breaks and quotes come from pasting.
result<std::string> read_token(const join_options& options) {
    constexpr std::size_t token_file_max = 4096;
    if (options.token.empty() && options.token_file.empty()) return std::string();
    std::string text = options.token;
    if (options.token_file == "-") {
        std::getline(std::cin, text);
    } else if (!options.token_file.empty()) {
        auto read = platform::read_file(options.token_file, token_file_max);
        if (!read) return read.error();
        text = std::move(*read);
    }
    text = config::plain_text(text);
    std::erase_if(text, [](char c) {
        return std::string_view(" \t\n'\"").find(c) != std::string_view::npos;
    });
    if (text.empty())
        return error{errc::usage,
                     "the join token is empty",
                     {},
                     "Run \"replctl cluster token\" on a member to get one."};
    return text;
}

exit_code run_join(session& s, member_kind kind, const join_options& options) {
    const auto address = parse_address(config::trimmed_text(options.address));
    if (!address) {
        s.out.fail(address.error());
        return exit_code::usage;
    }
    const auto token = read_token(options);
    // A member needs no token, and its token file may be gone.
    if (!token && !options.if_needed) {
        s.out.fail(token.error());
        return exit_code::usage;
    }
    const bool v6 = address->host.find(':') != std::string::npos;
    request question{kind == member_kind::data ? "node join" : "witness join", effect::changes};
    question.args = {{"address", (v6 ? "[" + address->host + "]" : address->host) + ":" +
                                     std::to_string(address->port)},
                     {"replace", options.replace},
                     {"dry_run", options.dry_run}};
    if (options.replace_member) question.args["replace_member"] = true;
    put_copy_options(options.copy, question.args);
    if (token && !token->empty()) question.args["token"] = *token;
    if (options.if_needed) question.args["if_needed"] = true;
    if (!token) question.args["token_error"] = token.error().message;
    if (!options.upstream.empty()) question.args["upstream"] = options.upstream;
    progress_display display(isatty(STDERR_FILENO) == 1);
    auto [code, answer] = ask(s, question, {changing_limit, silence_limit}, &display);
    if (!answer) return code;
    switch (s.out.format) {
        case output_format::as_json: s.out.print(pretty(answer->result)); break;
        case output_format::as_csv: show_joined_csv(s, answer->result); break;
        case output_format::as_table: show_joined(s, answer->result, options.dry_run); break;
    }
    return code;
}

void add_join(CLI::App* group, command& chosen, member_kind kind, const char* meaning,
              const char* example) {
    auto* app = add_command(group, "join", meaning, example);
    auto options = std::make_shared<join_options>();
    app->add_option("ADDRESS", options->address, "peer address of any member, host:port")
        ->required();
    app->add_option("--token", options->token,
                    "from `replctl cluster token`; not needed where the key file is here already")
        ->type_name("TOKEN");
    app->add_option(
           "--token-file", options->token_file,
           "read the token from this file, so that `ps` cannot show it; \"-\": standard input")
        ->type_name("FILE")
        ->excludes("--token");
    if (kind == member_kind::data) {
        app->add_flag("--replace", options->replace,
                      "clone even if the data directory is not empty; its content is given up");
        add_copy_options(app, options->copy);
        app->add_option("--upstream,--upstream-node-id", options->upstream,
                        "the standby to stream from while it serves (default: the primary)")
            ->type_name("NODE");
    }
    app->add_flag("--replace-member", options->replace_member,
                  "this host takes the place of the member that has its id, name or address and is "
                  "gone for good");
    add_if_needed(app, options->if_needed, "this node is a member of that cluster");
    app->add_flag("--dry-run", options->dry_run, "only check and report, change nothing");
    app->callback([options, kind, &chosen] {
        chosen = [options, kind](session& s) { return run_join(s, kind, *options); };
    });
}

}  // namespace

void add_node_commands(CLI::App& root, command& chosen) {
    auto* group = add_group(root, "node", "This host's PostgreSQL as a member.");
    add_join(group, chosen, member_kind::data,
             "Join a cluster: clone if there are no data yet, start, follow, register.",
             "replctl node join 10.0.0.11:7432 --token T");
    add_node_start_check(group, chosen);
    add_node_prepare_stop(group, chosen);
    add_node_check(group, chosen);
    add_node_members(group, chosen);
    add_node_rejoin(group, chosen);
    add_node_service(group, chosen);
}

void add_witness_commands(CLI::App& root, command& chosen) {
    auto* group = add_group(root, "witness", "A member that votes and has no PostgreSQL.");
    add_join(group, chosen, member_kind::witness, "Join a cluster as a witness.",
             "replctl witness join 10.0.0.11:7432 --token T");
    add_unregister(group, chosen, "witness");
}

}  // namespace repld::cli
