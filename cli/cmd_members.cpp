// Members and voters: `node leave`, `node voter`, `node adopt`, and the `unregister`
// commands of standby, witness and primary.
#include <memory>

#include "commands.hpp"
#include "confirm.hpp"
#include "if_needed.hpp"
#include "outcome_view.hpp"
#include "text.hpp"

namespace repld::cli {
namespace {

// A removal waits until neither a vote nor a synchronous commit depends on the node.
constexpr duration removal_limit = std::chrono::seconds(60);

struct remove_options {
    std::string node;
    bool force = false;
    bool if_needed = false;
    bool dry_run = false;
};

struct voter_options {
    std::string node;
    std::string votes;
    bool dry_run = false;
};

struct adopt_options {
    bool yes = false;
    bool dry_run = false;
};

exit_code run_remove(session& s, const std::string& command, const std::string& role,
                     const remove_options& options) {
    request question{command, effect::changes};
    question.args = {{"force", options.force}, {"dry_run", options.dry_run}, {"role", role}};
    if (!options.node.empty()) question.args["node"] = options.node;
    if (options.if_needed) question.args["if_needed"] = true;
    return ask_and_show(s, question, {removal_limit});
}

void add_remove(CLI::App* group, command& chosen, const char* name, const char* meaning,
                const char* example, std::string request_name, std::string role) {
    auto* app = add_command(group, name, meaning, example);
    auto options = std::make_shared<remove_options>();
    if (!role.empty()) {
        app->add_option("--node,--node-name,--node-id", options->node,
                        "name or id of the node (default: this one)")
            ->type_name("NODE");
    }
    app->add_flag("-F,--force", options->force,
                  "also if synchronous commits would then wait for ever");
    add_if_needed(app, options->if_needed, "the node is not a member");
    app->add_flag("--dry-run", options->dry_run, "only check and report, change nothing");
    app->callback(
        [options, request_name = std::move(request_name), role = std::move(role), &chosen] {
            chosen = [options, request_name, role](session& s) {
                return run_remove(s, request_name, role, *options);
            };
        });
}

exit_code run_voter(session& s, const voter_options& options) {
    request question{"node voter", effect::changes};
    question.args = {
        {"node", options.node}, {"votes", options.votes}, {"dry_run", options.dry_run}};
    return ask_and_show(s, question, {changing_limit});
}

exit_code run_adopt(session& s, const adopt_options& options) {
    request question{"node adopt", effect::changes};
    question.args = {{"dry_run", true}};
    if (!options.yes && !options.dry_run) {
        question.what = effect::reads;
        auto [code, answer] = ask(s, question, {reading_limit});
        if (!answer) return code;
        std::string text = "Adopting means:";
        for (const auto& line : array_of(answer->result, "consequences"))
            text += "\n - " + text_of(line);
        if (bool_of(answer->result, "adopted") == true) {
            if (const auto sure = confirm(s, text, text_of(answer->result, "node")); !sure) {
                s.out.fail(sure.error());
                return exit_code_of(sure.error().code);
            }
        }
        question.what = effect::changes;
    }
    question.args["dry_run"] = options.dry_run;
    return ask_and_show(s, question, {changing_limit});
}

}  // namespace

void add_node_members(CLI::App* group, command& chosen) {
    add_remove(group, chosen, "leave", "Take this node out of the cluster.", "replctl node leave",
               "node leave", "");

    auto* voter = add_command(group, "voter",
                              "Set whether a node votes; auto keeps the number of voters odd.",
                              "replctl node voter n3 off");
    auto voting = std::make_shared<voter_options>();
    voter->add_option("NODE", voting->node, "name or id")->required();
    voter->add_option("VOTES", voting->votes, "on, off or auto")->required();
    voter->add_flag("--dry-run", voting->dry_run, "only check and report, change nothing");
    voter->callback(
        [voting, &chosen] { chosen = [voting](session& s) { return run_voter(s, *voting); }; });

    auto* adopt =
        add_command(group, "adopt", "Make this machine the node that its state directory names.",
                    "replctl node adopt");
    auto adopting = std::make_shared<adopt_options>();
    adopt->add_flag("--yes", adopting->yes, "do not ask; for scripts");
    adopt->add_flag("--dry-run", adopting->dry_run, "only check and report, change nothing");
    adopt->callback([adopting, &chosen] {
        chosen = [adopting](session& s) { return run_adopt(s, *adopting); };
    });
}

void add_unregister(CLI::App* group, command& chosen, const char* role) {
    const std::string word = role;
    if (word == "standby")
        add_remove(group, chosen, "unregister", "Take a standby out of the cluster.",
                   "replctl standby unregister --node n3", "node leave", "standby");
    else if (word == "witness")
        add_remove(group, chosen, "unregister", "Take a witness out of the cluster.",
                   "replctl witness unregister --node w", "node leave", "witness");
    else
        add_remove(group, chosen, "unregister", "Take a former primary out of the cluster.",
                   "replctl primary unregister --node n1", "node leave", "primary");
}

}  // namespace repld::cli
