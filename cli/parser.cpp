#include "parser.hpp"

#include <algorithm>
#include <cctype>

#include <spdlog/fmt/fmt.h>

#include "commands/commands.hpp"
#include "guesses.hpp"
#include "output/help_layout.hpp"
#include "output/text.hpp"
#include "repmgr_words.hpp"
#include "topics.hpp"
#include "version/version.hpp"

namespace repld::cli {
namespace {

output_format format_of(const std::string& word) {
    if (word == "table") return output_format::as_table;
    if (word == "json") return output_format::as_json;
    if (word == "csv") return output_format::as_csv;
    throw CLI::ValidationError("--format", fmt::format("\"{}\" is not table, json or csv", word));
}

// Global options with a value, as they may stand in front of the command.
bool takes_value(const std::string& word) {
    return word == "--config" || word == "-f" || word == "--format";
}

// The bare words in front: group and command. Stops where the command is complete.
std::vector<std::string> command_words(const std::vector<std::string>& arguments) {
    std::vector<std::string> words;
    for (std::size_t i = 0; i < arguments.size() && words.size() < 2; ++i) {
        if (takes_value(arguments[i])) {
            ++i;
        } else if (!arguments[i].starts_with("-")) {
            words.push_back(arguments[i]);
        }
    }
    return words;
}

std::vector<std::string> names_of(const std::vector<CLI::App*>& apps) {
    std::vector<std::string> names;
    names.reserve(apps.size());
    for (const auto* app : apps) names.push_back(app->get_name());
    return names;
}

std::string listed(const std::vector<std::string>& names) {
    return fmt::format("{}", fmt::join(names, ", "));
}

CLI::App* find(const std::vector<CLI::App*>& apps, const std::string& name) {
    const auto found = std::find_if(apps.begin(), apps.end(),
                                    [&](const auto* app) { return app->get_name() == name; });
    return found == apps.end() ? nullptr : *found;
}

std::vector<CLI::App*> children(CLI::App& app) {
    return app.get_subcommands([](CLI::App*) { return true; });
}

// The commands of that name in all groups, quoted.
std::vector<std::string> commands_named(CLI::App& root, const std::string& word) {
    std::vector<std::string> found;
    for (CLI::App* group : children(root))
        if (find(children(*group), word) != nullptr)
            found.push_back(fmt::format("\"replctl {} {}\"", group->get_name(), word));
    return found;
}

error unknown_word(CLI::App& root, const std::string& prefix, const std::string& word,
                   const std::vector<std::string>& known) {
    error e{errc::usage, fmt::format("unknown command \"{}{}\"", prefix, word), {}, {}};
    if (auto hint = hint_for_guess(word))
        e.hint = std::move(*hint);
    else if (const auto elsewhere = commands_named(root, word); !elsewhere.empty())
        e.hint = fmt::format("Perhaps you meant {}.", fmt::join(elsewhere, " or "));
    else if (const auto near = closest(word, known))
        e.hint = fmt::format("Perhaps you meant \"{}{}\".", prefix, *near);
    else
        e.hint = fmt::format("Available commands: {}.", listed(known));
    return e;
}

// The value of -f, also if the rest of the command line is wrong. To `import` it is another tool's
// file.
std::string named_config_file(const std::vector<std::string>& arguments,
                              const std::vector<std::string>& words) {
    constexpr std::string_view attached = "--config=";
    std::string file;
    if (!words.empty() && words.front() == "import") return file;
    for (std::size_t i = 0; i < arguments.size(); ++i) {
        if (arguments[i].starts_with(attached))
            file = arguments[i].substr(attached.size());
        else if ((arguments[i] == "-f" || arguments[i] == "--config") && i + 1 < arguments.size())
            file = arguments[++i];
    }
    return file;
}

// Group and command are looked up before CLI11 parses, because it cannot suggest the right word.
std::optional<error> check_words(CLI::App& root, const std::vector<std::string>& words) {
    const auto groups = children(root);
    if (words.empty()) {
        return error{errc::usage,
                     "no command specified",
                     {},
                     "Try \"replctl cluster show\" or \"replctl --help\"."};
    }
    auto* group = find(groups, words[0]);
    if (group == nullptr) return unknown_word(root, "", words[0], names_of(groups));
    const auto commands = children(*group);
    if (commands.empty()) return std::nullopt;  // a command of one word
    if (words.size() < 2) {
        return error{errc::usage,
                     fmt::format("command \"{}\" is incomplete", words[0]),
                     {},
                     fmt::format("Available commands: {}.", listed(names_of(commands)))};
    }
    if (find(commands, words[1]) != nullptr) return std::nullopt;
    return unknown_word(root, words[0] + " ", words[1], names_of(commands));
}

std::vector<std::string> option_names(const std::vector<const CLI::App*>& apps) {
    std::vector<std::string> names;
    for (const auto* app : apps) {
        for (const auto* option : app->get_options()) {
            for (const auto& name : option->get_lnames()) names.push_back("--" + name);
        }
    }
    return names;
}

error explain(const CLI::ParseError& e, const CLI::App& root, const CLI::App* leaf) {
    error what{errc::usage, e.what(), {}, {}};
    if (dynamic_cast<const CLI::ExtrasError*>(&e) != nullptr) {
        // Innermost last: the command where parsing stopped keeps the words that fit nowhere.
        const auto extras = root.remaining(true);
        const std::string word = extras.empty() ? "" : extras.front();
        const bool option = word.starts_with("-");
        what.message =
            fmt::format("{} \"{}\"", option ? "unknown option" : "unexpected argument", word);
        if (option) {
            const auto near = closest(word.substr(0, word.find('=')), option_names({leaf, &root}));
            if (near) what.hint = fmt::format("Perhaps you meant {}.", *near);
        }
    } else if (dynamic_cast<const CLI::ArgumentMismatch*>(&e) != nullptr) {
        what.message = fmt::format("option \"{}\" requires a value",
                                   what.message.substr(0, what.message.find(':')));
    }
    if (dynamic_cast<const CLI::ConversionError*>(&e) != nullptr) {
        what.message = "invalid value" +
                       what.message.substr(std::min(what.message.find(':'), what.message.size()));
    }
    // Ours are in PostgreSQL's manner: lower case and without a full stop.
    while (what.message.ends_with('\n') || what.message.ends_with('.')) what.message.pop_back();
    if (what.message.size() > 1 && std::islower(static_cast<unsigned char>(what.message[1])) != 0) {
        what.message[0] =
            static_cast<char>(std::tolower(static_cast<unsigned char>(what.message[0])));
    }
    if (what.hint.empty()) {
        std::string words = "replctl";
        if (leaf != nullptr && leaf->get_parent() != &root)
            words += " " + leaf->get_parent()->get_name();
        if (leaf != nullptr) words += " " + leaf->get_name();
        what.hint = fmt::format("Try \"{} --help\".", words);
    }
    return what;
}

// The command that these words name; null: none.
CLI::App* command_of(CLI::App& root, const std::vector<std::string>& words) {
    CLI::App* group = words.empty() ? nullptr : find(children(root), words[0]);
    if (group == nullptr || children(*group).empty()) return group;
    return words.size() > 1 ? find(children(*group), words[1]) : nullptr;
}

vocabulary vocabulary_of(CLI::App& root) {
    vocabulary ours;
    ours.groups = names_of(children(root));
    ours.commands = [&root](const std::string& name) {
        auto* group = find(children(root), name);
        return group == nullptr ? std::vector<std::string>{} : names_of(children(*group));
    };
    ours.takes = [&root](const std::vector<std::string>& words, const std::string& option) {
        const auto* leaf = command_of(root, words);
        return root.get_option_no_throw(option) != nullptr ||
               (leaf != nullptr && leaf->get_option_no_throw(option) != nullptr);
    };
    ours.has_arguments = [&root](const std::vector<std::string>& words) {
        const auto* leaf = command_of(root, words);
        return leaf != nullptr &&
               !leaf->get_options([](const CLI::Option* o) { return o->get_positional(); }).empty();
    };
    return ours;
}

void add_global_options(CLI::App& root, global_options& global) {
    root.add_option("-f,--config", global.config_file,
                    "configuration file (default $REPLD_CONFIG, then /etc/repld/repld.yaml)")
        ->type_name("FILE")
        // A printed command names the file, and may be pasted behind an alias that does too.
        ->multi_option_policy(CLI::MultiOptionPolicy::TakeLast);
    root.add_option_function<std::string>(
            "--format", [&global](const std::string& word) { global.format = format_of(word); },
            "table, json or csv (default table)")
        ->type_name("FORMAT");
    root.add_flag("--no-color", global.no_colour, "disable colored output, like NO_COLOR=1");
    root.add_flag("--wide", global.wide, "do not fit tables to the terminal");
    root.add_flag("--verbose,-v", global.verbose, "show more detail");
    root.set_help_flag("-h,--help", "show this help");
    root.set_version_flag("--version", std::string("replctl ") + version_line, "show the version");
}

}  // namespace

CLI::App* add_group(CLI::App& root, const char* name, const char* meaning) {
    auto* group = root.add_subcommand(name, meaning)->group("Commands");
    group->require_subcommand(1);
    return group;
}

CLI::App* add_command(CLI::App* group, const char* name, const char* meaning, const char* example) {
    auto* app = group->add_subcommand(name, meaning)->group("Commands");
    // A group shows the example of its first command.
    if (group->get_footer().empty()) group->footer(std::string("Example:\n  ") + example);
    app->footer(std::string("Global options: --config FILE, --format table|json|csv, "
                            "--verbose, --wide, --no-color\n\nExample:\n  ") +
                example);
    return app;
}

void describe(CLI::App& root, typed_command& typed) {
    root.name("replctl");
    root.description("Inspect and manage a repld cluster through this host's daemon.");
    // Global options may stand behind the command as well; subcommands inherit this.
    root.fallthrough();
    root.require_subcommand(1);
    const auto formatter = make_topic_formatter();
    root.formatter(formatter);
    for (const char* label : {"TEXT", "UINT", "REQUIRED"}) formatter->label(label, "");
    formatter->label("SUBCOMMAND", "COMMAND");
    formatter->label("Positionals", "Arguments");
    formatter->column_width(help_column);
    add_global_options(root, typed.global);
    add_cluster_commands(root, typed.run);
    add_node_commands(root, typed.run);
    add_witness_commands(root, typed.run);
    add_standby_commands(root, typed.run);
    add_daemon_commands(root, typed.run);
    add_config_commands(root, typed.run);
    add_import_commands(root, typed.run);
    add_doctor(root, typed.run);
    add_setup(root, typed.run);
    root.footer(
        "Example:\n  replctl cluster show\n\n"
        "Exit codes: 0 success, 1 usage or configuration error, 2 refused, 3 unreachable,\n4 timed "
        "out (the operation continues), 5 failed and rolled back,\n6 failed and needs manual "
        "action, 25 problems found.");
}

std::variant<typed_command, asked_text, typing_error> parse(std::vector<std::string> arguments) {
    typed_command typed;
    CLI::App root;
    describe(root, typed);
    auto translated = from_repmgr(arguments, vocabulary_of(root));
    if (translated.stopped) return typing_error{std::move(*translated.stopped)};
    arguments = std::move(translated.arguments);
    typed.notices = std::move(translated.notices);
    const auto words = command_words(arguments);
    const auto is_any_of = [&](std::initializer_list<const char*> names) {
        return std::any_of(arguments.begin(), arguments.end(), [&](const std::string& a) {
            return std::find(names.begin(), names.end(), a) != names.end();
        });
    };
    const std::string named_file = named_config_file(arguments, words);
    const bool asks = is_any_of({"--help", "-h", "--version"});
    if (!asks) {
        if (auto wrong = check_words(root, words))
            return typing_error{.what = std::move(*wrong), .named_file = named_file};
    }
    const CLI::App* leaf = command_of(root, words);
    try {
        std::reverse(arguments.begin(), arguments.end());  // CLI11 takes from the back
        root.parse(std::move(arguments));
    } catch (const CLI::CallForHelp&) {
        return asked_text{root.help()};
    } catch (const CLI::CallForVersion& e) {
        return asked_text{std::string(e.what()) + "\n"};
    } catch (const CLI::ParseError& e) {
        return typing_error{explain(e, root, leaf), typed.global.format, named_file};
    }
    if (leaf == nullptr || leaf->get_parent()->get_name() != "import")
        typed.named_file = typed.global.config_file;
    return typed;
}

}  // namespace repld::cli
