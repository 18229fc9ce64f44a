// `replctl node join` and `replctl witness join`: make this host a member of a cluster.
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <iostream>
#include <memory>

#include "api/join.hpp"
#include "commands/commands.hpp"
#include "core/strings.hpp"
#include "if_needed.hpp"
#include "output/text.hpp"
#include "platform/files.hpp"
#include "shared_options.hpp"

namespace repld::cli {
namespace {

struct join_options : api::join_options {
    std::string typed_token;
    std::string token_file;
};

enum class member_kind { data, witness };

std::string upstream_of(const api::join_response& joined) {
    return printable(joined.upstream.value_or(std::nullopt).value_or(""));
}

void show_joined(const session& s, const api::join_response& joined, bool dry_run) {
    std::string text = printable(joined.text);
    if (text.empty()) {
        text = fmt::format("{} cluster \"{}\" as node \"{}\"", dry_run ? "would join" : "joined",
                           printable(joined.cluster), printable(joined.node));
        if (const std::string upstream = upstream_of(joined); !upstream.empty())
            text += fmt::format(", following \"{}\"", upstream);
    }
    s.out.print(text + "\n");
    if (!joined.steps) return;
    for (const auto& step : *joined.steps) s.out.print(fmt::format("  - {}\n", printable(step)));
}

void show_joined_csv(const session& s, const api::join_response& joined) {
    table rows({"node", "cluster", "upstream"});
    rows.add({printable(joined.node), printable(joined.cluster), upstream_of(joined)});
    s.out.print(rows);
}

// Empty if none was given. A token is visible ASCII without quotes; the rest comes from pasting.
result<std::string> read_token(const join_options& options) {
    constexpr std::size_t token_file_max = 4096;
    if (options.typed_token.empty() && options.token_file.empty()) return std::string();
    std::string text = options.typed_token;
    if (options.token_file == "-") {
        if (isatty(STDIN_FILENO) == 1) std::fputs("Token: ", stderr);
        std::getline(std::cin, text);
    } else if (!options.token_file.empty()) {
        auto read = platform::read_file(options.token_file, token_file_max);
        if (!read) return read.error();
        text = std::move(*read);
    }
    std::erase_if(text,
                  [](unsigned char c) { return c <= ' ' || c > '~' || c == '\'' || c == '"'; });
    if (text.empty())
        return error{errc::usage,
                     "the join token is empty",
                     {},
                     "Run \"replctl cluster token\" on a member to get one."};
    return text;
}

template <class Request>
exit_code run_join(session& s, const join_options& options) {
    const auto address = parse_address(std::string(trimmed(options.address)));
    if (!address) return usage_error(s, address.error());
    const auto token = read_token(options);
    // A member needs no token, and its token file may be gone.
    if (!token && !options.if_needed) return usage_error(s, token.error());
    const bool v6 = address->host.find(':') != std::string::npos;
    Request question{static_cast<const api::join_options&>(options)};
    question.address =
        fmt::format("{}:{}", v6 ? "[" + address->host + "]" : address->host, address->port);
    if (token && !token->empty()) question.token = *token;
    if (!token) question.token_error = token.error().message;
    progress_display display(isatty(STDERR_FILENO) == 1);
    const auto [code, answer, result] =
        ask(s, question, effect::changes, {changing_limit, silence_limit}, &display);
    if (!answer) return code;
    switch (s.out.format) {
        case output_format::as_json: s.out.print(pretty(result)); break;
        case output_format::as_csv: show_joined_csv(s, *answer); break;
        case output_format::as_table: show_joined(s, *answer, options.dry_run); break;
    }
    return code;
}

void add_join(CLI::App* group, command& chosen, member_kind kind, const char* meaning,
              const char* example) {
    auto* app = add_command(group, "join", meaning, example);
    auto options = std::make_shared<join_options>();
    app->add_option("ADDRESS", options->address, "peer address of any member, host:port")
        ->required();
    app->add_option("--token", options->typed_token,
                    "the token itself; other users can see it in ps, so prefer --token-file")
        ->type_name("TOKEN");
    app->add_option("--token-file", options->token_file,
                    "file with the token from \"replctl cluster token\", \"-\" for standard input; "
                    "not needed "
                    "if this host has the cluster key")
        ->type_name("FILE")
        ->excludes("--token");
    if (kind == member_kind::data) {
        app->add_flag("--replace", options->replace,
                      "clone even if the data directory is not empty, replacing its contents");
        add_copy_options(app, options->copy);
        app->add_option("--upstream,--upstream-node-id", options->upstream,
                        "standby to stream from while it is available (default: the primary)")
            ->type_name("NODE");
    }
    app->add_flag("--replace-member", options->replace_member,
                  "replace the permanently lost member that has this host's ID, name or address");
    add_if_needed(app, options->if_needed, "this node is already a member of that cluster");
    app->add_flag("--dry-run", options->dry_run, "only check and report, change nothing");
    app->callback([options, kind, &chosen] {
        chosen = [options, kind](session& s) {
            return kind == member_kind::data ? run_join<api::node_join_request>(s, *options)
                                             : run_join<api::witness_join_request>(s, *options);
        };
    });
}

}  // namespace

void add_node_commands(CLI::App& root, command& chosen) {
    auto* group = add_group(root, "node", "Manage a node and its PostgreSQL server.");
    add_join(group, chosen, member_kind::data,
             "Join a cluster as a standby, cloning the primary if the data directory is empty.",
             "replctl node join 10.0.0.11:7432 --token-file - <<< TOKEN");
    add_node_start_check(group, chosen);
    add_node_prepare_stop(group, chosen);
    add_node_check(group, chosen);
    add_node_members(group, chosen);
    add_node_attributes(group, chosen);
    add_node_rejoin(group, chosen);
    add_node_service(group, chosen);
    add_node_sync(group, chosen);
}

void add_witness_commands(CLI::App& root, command& chosen) {
    auto* group =
        add_group(root, "witness", "Manage witnesses: members that vote but run no PostgreSQL.");
    add_join(group, chosen, member_kind::witness, "Join a cluster as a witness.",
             "replctl witness join 10.0.0.11:7432 --token-file - <<< TOKEN");
    add_unregister(group, chosen, member_role::witness);
}

}  // namespace repld::cli
