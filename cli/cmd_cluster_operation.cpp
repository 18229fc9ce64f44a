// `replctl cluster status` and `replctl cluster abort`: shows the operation under way, and undoes
// it.
#include <memory>

#include "api/operations.hpp"
#include "commands.hpp"
#include "outcome_view.hpp"
#include "text.hpp"

namespace repld::cli {
namespace {

// Undoing may have to start the old primary again.
constexpr duration abort_limit = std::chrono::seconds(60);

json operations_of(const json& status) {
    json all = {{"operation", member(status, "operation")}};
    const json& waiting = member(status, "waiting_operations");
    if (waiting.is_array()) all["waiting_operations"] = waiting;
    return all;
}

void show_status(const session& s, const json& status, bool operation_only) {
    const json& operation = member(status, "operation");
    const json& pause = member(status, "pause");
    if (s.out.format == output_format::as_json) {
        s.out.print(pretty(operation_only ? operations_of(status) : status));
        return;
    }
    table rows(s.out.format == output_format::as_csv ? std::vector<std::string>{"what", "state"}
                                                     : std::vector<std::string>{"What", "State"});
    if (!operation_only) {
        rows.add({"Cluster", text_of(status, "cluster")});
        rows.add({"Leader", text_of(status, "leader")});
        rows.add({"Paused", pause.is_object() ? "by " + text_of(pause, "by") : std::string("no")});
    }
    const std::vector<std::string> operations =
        operation_texts(decode_printable<api::cluster_summary>(status));
    for (const std::string& one : operations) rows.add({"Operation", one});
    if (operations.empty()) rows.add({"Operation", std::string("none")});
    s.out.print(rows);
    if (operations.empty() || s.out.format != output_format::as_table) return;
    if (const auto abortable = bool_of(operation, "abortable"))
        s.out.remark(*abortable ? "\"replctl cluster abort\" undoes it."
                                : "It can no longer be undone with \"replctl cluster abort\".");
    else if (!operation.is_object() || text_of(operation, "phase") == "planned")
        s.out.remark(
            "The primary's daemon begins it then, if all checks allow it. \"replctl cluster "
            "abort\" "
            "cancels it.");
    else
        s.out.remark(
            "The daemons carry it out, watched or not. \"replctl cluster abort\" undoes it "
            "until the lease is handed over.");
}

exit_code run_status(session& s, bool operation_only) {
    const request question{"cluster status", effect::reads};
    auto [code, answer] = ask(s, question, {reading_limit});
    if (answer) show_status(s, answer->result, operation_only);
    return code;
}

exit_code run_abort(session& s, bool dry_run) {
    return ask_and_show(s, to_request(api::abort_request{dry_run}, effect::changes), {abort_limit});
}

}  // namespace

void add_cluster_operation(CLI::App* group, command& chosen) {
    auto* status =
        add_command(group, "status", "Show in one line the operation under way and the leader.",
                    "replctl cluster status --operation");
    auto only = std::make_shared<bool>(false);
    status->add_flag("--operation", *only, "only the operation under way");
    status->callback(
        [only, &chosen] { chosen = [only](session& s) { return run_status(s, *only); }; });

    auto* abort = add_command(group, "abort",
                              "Undo the switchover, restore or major upgrade under way, if it can "
                              "be, or cancel a planned switchover.",
                              "replctl cluster abort");
    auto dry_run = std::make_shared<bool>(false);
    abort->add_flag("--dry-run", *dry_run,
                    "show the operation that would be undone, change nothing");
    abort->callback(
        [dry_run, &chosen] { chosen = [dry_run](session& s) { return run_abort(s, *dry_run); }; });
}

}  // namespace repld::cli
