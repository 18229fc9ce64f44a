#include "node/event_history.hpp"

#include <utility>

#include "logging/redact.hpp"
#include "platform/boottime.hpp"

namespace repld {

namespace {

constexpr std::size_t pending_max = 200;
constexpr std::size_t decisions_max = 64;
constexpr std::size_t recent_max = 30;

logging::level level_of(severity s) {
    switch (s) {
        case severity::debug: return logging::level::debug;
        case severity::info:
        case severity::notice: return logging::level::info;
        case severity::warning: return logging::level::warning;
        case severity::error: return logging::level::error;
    }
    return logging::level::info;
}

}  // namespace

void event_history::record(const note& n) {
    decisions_.push_back({platform::boot_now(), n});
    if (n.name == "cluster_created" || n.name == "elected" || n.name == "promoted" ||
        n.name == "took_over")
        reign_[n.name] = {platform::boot_now(), n};
    if (n.name == "clock_jump") ++clock_jumps_;
    if (n.name == "switchover_undone") switchover_undone_ = n.text;
    if (decisions_.size() > decisions_max) decisions_.pop_front();
    const schema::event_row* row = write(n);
    if (row == nullptr) return;
    const schema::event_row copy = *row;  // a listener may record another one
    for (const auto& listener : listeners_) listener(copy);
}

void event_history::hand_over(const std::function<bool(const schema::event_row&)>& send) {
    while (!pending_.empty() && send(pending_.front())) pending_.pop_front();
}

const schema::event_row* event_history::write(const note& n) {
    logging::fields fields;
    for (const auto& [key, value] : n.evidence) fields.push_back({key, value});
    log_.log(level_of(n.level), n.text, fields);
    if (n.name.empty()) return nullptr;
    schema::event_row row;
    row.time = schema::wall_clock_text(platform::realtime_since_epoch());
    row.node = self_;
    row.event = n.name;
    row.successful = n.level != severity::error;
    row.details = logging::redact(n.text);
    row.evidence = schema::evidence_json(n.evidence);
    remember(row);
    pending_.push_back(std::move(row));
    if (pending_.size() > pending_max) pending_.pop_front();
    return &pending_.back();
}

void event_history::remember(schema::event_row row) {
    row.evidence.clear();
    recent_.push_back(std::move(row));
    if (recent_.size() > recent_max) recent_.pop_front();
}

}  // namespace repld
