// The run as sentences, for callers that want them.
#include "world.hpp"

namespace repld::sim {

void world::tell(const std::string& who, std::string text) {
    if (!kept_.story ||
        (quiet_network_ && origin_ == duration::zero() && text.rfind("FOUND", 0) != 0))
        return;
    // The same again right after itself is no news.
    std::string& last = last_told_[who];
    if (last == text) return;
    last = text;
    result_.story.push_back({since_start(), who, std::move(text)});
}

void world::tell_note(const host& h, const note& n) {
    if (n.level <= severity::info && n.name.empty()) return;
    std::string text = n.text;
    if (n.name == "elected" || n.name == "voters" || n.name == "election")
        for (const auto& [key, value] : n.evidence)
            if (value != "promised" && key != "position") text += "; " + key + ": " + value;
    tell(h.name, std::move(text));
}

std::string world::place_text(const wal_place& p) const {
    return to_string(wal_.position(p));
}

}  // namespace repld::sim
