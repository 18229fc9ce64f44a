#include "features/hooks/hook_host.hpp"

#include <spdlog/fmt/fmt.h>

#include "async/spawn.hpp"
#include "core/spans.hpp"
#include "core/utf8.hpp"
#include "node/event_message.hpp"
#include "platform/boottime.hpp"

namespace repld {
namespace {

// Limited, since the output is read on the event loop.
constexpr std::size_t hook_output_max = 1024 * 1024;

// Exit codes of a shell that could not run the command.
constexpr int not_executable = 126;
constexpr int not_found = 127;

std::string last_line(std::string output) {
    while (!output.empty() && output.back() == '\n') output.pop_back();
    return utf8_head(output.substr(output.rfind('\n') + 1), 200);
}

task<void> run_promotion_hook(process::command what, duration limit,
                              std::function<void(promotion_verdict, std::string)> answer) {
    what.kill_grace = {};
    const auto ran = co_await process::run_command(std::move(what), limit);
    const promotion_verdict verdict = verdict_of(ran);
    std::string text = ran ? last_line(ran->output) : to_string(ran.error());
    if (ran && (text.empty() || verdict == promotion_verdict::silent))
        text = "it " + process::describe(*ran);
    answer(verdict, std::move(text));
}

}  // namespace

hook_host::hook_host(const asio::any_io_executor& executor, config::hooks_section hooks,
                     hook_surroundings around)
    : executor_(executor),
      hooks_(std::move(hooks)),
      around_(std::move(around)),
      role_(around_.led),
      roles_(std::make_shared<hook_lane>(executor, hooks_.limit, around_.tell)),
      events_(std::make_shared<hook_lane>(executor, hooks_.limit, around_.tell)) {}

void hook_host::tell(const schema::event_row& what) {
    run(what);
    around_.tell_others(net::json{{"told", encode_event(what)}});
}

void hook_host::look(bool leads, bool writable, server_state server) {
    const cluster_state* s = around_.state();
    if (s != nullptr && s->leader != leader_) leader_before_ = std::exchange(leader_, s->leader);
    const role_change change = role_.see(leads, writable, server);
    // The primary of a dissolved cluster goes on, and keeps its virtual IP.
    if (change == role_change::none || (s != nullptr && s->members.empty())) return;
    const bool up = change == role_change::promotion;
    schema::event_row what;
    what.time = schema::wall_clock_text(platform::realtime_since_epoch());
    what.node = around_.self;
    what.event = up ? promotion_name : demotion_name;
    what.details =
        fmt::format("{} is {} primary", quoted_name(s, around_.self), up ? "the" : "no longer the");
    tell(what);
}

void hook_host::hear(node_id from, const net::json& told) {
    if (hooks_.scope == config::hook_scope::cluster && told.is_object())
        run(decode_event(from, told));
}

void hook_host::judge(std::function<void(promotion_verdict verdict, std::string text)> answer) {
    schema::event_row what;
    what.time = schema::wall_clock_text(platform::realtime_since_epoch());
    what.node = around_.self;
    what.event = "before_promotion";
    what.details =
        fmt::format("{} is about to be promoted", quoted_name(around_.state(), around_.self));
    auto told = [tell = around_.tell, answer = std::move(answer)](promotion_verdict verdict,
                                                                  std::string text) {
        if (verdict == promotion_verdict::silent)
            tell({severity::error,
                  "hook_failed",
                  fmt::format("hooks.before_promotion returned no verdict, so it does not block "
                              "the promotion: {}",
                              text),
                  {}});
        else if (verdict == promotion_verdict::agreed)
            tell({severity::info, "hook", "hooks.before_promotion allowed the promotion", {}});
        answer(verdict, std::move(text));
    };
    ask_promotion_hook(executor_,
                       hook_command(hooks_.before_promotion, hooks_.shell, facts_of(what)),
                       hooks_.before_promotion_limit, std::move(told));
}

void hook_host::run(const schema::event_row& what) {
    const hook_choice chosen = choose_hook(hooks_, what.event);
    if (chosen.line == nullptr) return;
    hook_lane& lane = is_change_of_role(what.event) ? *roles_ : *events_;
    lane.add({fmt::format("{} for {} of {}", chosen.key, what.event,
                          quoted_name(around_.state(), what.node)),
              hook_command(*chosen.line, hooks_.shell, facts_of(what))});
}

hook_facts hook_host::facts_of(const schema::event_row& what) const {
    hook_facts facts;
    facts.what = what;
    const bool promoted = what.event == promotion_name || what.event == "promoted";
    facts.primary = promoted && leader_ == what.node ? leader_before_ : leader_;
    const cluster_state* s = around_.state();
    if (const member* m = s != nullptr ? s->find(facts.primary) : nullptr) {
        facts.primary_name = m->name;
        facts.conninfo = m->conninfo;
    }
    return facts;
}

void hook_lane::add(hook_job job) {
    if (waiting_.size() >= waiting_max) {
        if (!full_)
            tell_({severity::error,
                   "hook_failed",
                   fmt::format("skipped {}: {} hooks are already queued", job.name, waiting_max),
                   {}});
        full_ = true;
        return;
    }
    waiting_.push_back(std::move(job));
    if (runs_) return;
    runs_ = true;
    async::spawn(executor_, run(shared_from_this()));
}

task<void> hook_lane::run(std::shared_ptr<hook_lane> self) {
    while (!self->waiting_.empty()) {
        hook_job next = std::move(self->waiting_.front());
        self->waiting_.pop_front();
        co_await self->run_one(std::move(next));
    }
    self->full_ = false;
    self->runs_ = false;
}

task<void> hook_lane::run_one(hook_job job) {
    std::size_t written = 0;
    job.what.ends_after = [&written](std::string_view line) {
        return (written += line.size() + 1) > hook_output_max;
    };
    const boot_time begun = platform::boot_now();
    auto ran = co_await process::run_command(std::move(job.what), limit_);
    const auto took =
        std::chrono::duration_cast<std::chrono::milliseconds>(platform::boot_now() - begun);
    const auto judged = process::require_success(std::move(ran), "run " + job.name);
    if (judged)
        tell_({severity::info,
               "hook",
               fmt::format("ran {} in {}", job.name, describe_duration(took)),
               {}});
    else
        tell_({severity::error, "hook_failed", to_string(judged.error()), {}});
}

promotion_verdict verdict_of(const result<process::command_outcome>& ran) {
    if (!ran || ran->timed_out || ran->signal != 0 || ran->exit_code == not_executable ||
        ran->exit_code == not_found)
        return promotion_verdict::silent;
    return ran->exit_code == 0 ? promotion_verdict::agreed : promotion_verdict::refused;
}

void ask_promotion_hook(const asio::any_io_executor& executor, process::command what,
                        duration limit,
                        std::function<void(promotion_verdict verdict, std::string text)> answer) {
    async::spawn(executor, run_promotion_hook(std::move(what), limit, std::move(answer)));
}

}  // namespace repld
