// `cluster cleanup`: old rows of the metadata schema, removed by the leader.
#include "schema/cleanup.hpp"
#include "commands/names.hpp"
#include "commands/table.hpp"
#include "core/units.hpp"
#include "runtime/node_parts.hpp"

namespace repld {

namespace {

constexpr duration cleanup_limit = std::chrono::seconds(60);
constexpr double days_max = 36500;

std::string rows_text(std::uint64_t rows, const char* of) {
    return std::to_string(rows) + (rows == 1 ? " row of " : " rows of ") + of;
}

}  // namespace

// `args`: keep_days (default: the setting history_retention), events, node (name or number),
// dry_run.
task<json> api_cleanup(node_parts& here, command_call call) {
    schema::cleanup_wish wish;
    wish.keep = here.state()->settings.history_retention;
    if (call.args.contains("keep_days")) {
        const double days = call.args["keep_days"].get<double>();
        if (!(days >= 0) || days > days_max)
            co_return refuse({errc::usage, "--keep-history lies between 0 and 36500 days"});
        wish.keep = std::chrono::duration_cast<duration>(
            std::chrono::duration<double, std::ratio<86400>>(days));
    }
    wish.events = call.args.value("events", false);
    wish.dry_run = call.args.value("dry_run", false);
    const auto name = call.args.value("node", std::string());
    if (!name.empty()) {
        const member* m = member_called(*here.state(), name);
        if (m == nullptr) co_return refuse(no_such_member(*here.state(), name));
        wish.node = m->id;
    }
    const auto done = co_await schema::clean_up(here.conninfo.metadata(), wish, cleanup_limit);
    if (!done) co_return refuse(done.error());
    std::string text = rows_text(done->history_rows, "monitoring_history");
    if (wish.events) text += " and " + rows_text(done->event_rows, "events");
    const std::string older = " older than " + format_duration(wish.keep);
    if (!wish.dry_run && done->history_rows + done->event_rows > 0)
        here.tell({severity::notice,
                   "cluster_cleanup",
                   call.args.value("by", std::string()) + " removed " + text + older,
                   {}});
    json result = {{"dry_run", wish.dry_run},
                   {"keep_seconds", wish.keep / std::chrono::seconds(1)},
                   {"history_rows", done->history_rows},
                   {"event_rows", done->event_rows},
                   {"text", (wish.dry_run ? "would remove " : "removed ") + text + older}};
    co_return answer(std::move(result));
}

}  // namespace repld
