#include "hooks/hook_host.hpp"

#include "platform/boottime.hpp"
#include "services/event_message.hpp"

namespace repld {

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
    if (change == role_change::none) return;
    const bool up = change == role_change::promotion;
    schema::event_row what;
    what.time = schema::wall_clock_text(platform::realtime_since_epoch());
    what.node = around_.self;
    what.event = up ? promotion_name : demotion_name;
    what.details =
        quoted_name(s, around_.self) + (up ? " is the primary" : " is not the primary any more");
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
    what.details = quoted_name(around_.state(), around_.self) + " may become the primary";
    auto told = [tell = around_.tell, answer = std::move(answer)](promotion_verdict verdict,
                                                                  std::string text) {
        if (verdict == promotion_verdict::silent)
            tell({severity::error,
                  "hook_failed",
                  "hooks.before_promotion gave no answer, which does not count as a refusal: " +
                      text,
                  {}});
        else if (verdict == promotion_verdict::agreed)
            tell({severity::info, "hook", "hooks.before_promotion agrees", {}});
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
    lane.add({std::string(chosen.key) + " for " + what.event + " of " +
                  quoted_name(around_.state(), what.node),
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

}  // namespace repld
