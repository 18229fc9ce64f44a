#include "node/node_status.hpp"

#include "api/codec.hpp"

namespace repld {

diagnostic trouble_of(const error& e) {
    std::string text = e.message + (e.detail.empty() ? "" : ": " + e.detail);
    while (!text.empty() && (text.back() == '.' || text.back() == '\n')) text.pop_back();
    for (std::size_t at = text.find('\n'); at != std::string::npos; at = text.find('\n', at))
        text.replace(at, 1, "; ");
    return {std::move(text), e.hint};
}

json encode(const node_status& s) {
    return api::encode(s);
}

std::optional<node_status> decode_status(const json& body) {
    auto decoded = api::decode<node_status>(body);
    if (!decoded) return std::nullopt;
    return std::move(*decoded);
}

std::uint64_t lag_of(const node_status& standby, const node_status* primary) {
    if (primary == nullptr || !standby.replay.valid() || primary->replay <= standby.replay)
        return 0;
    return primary->replay.value - standby.replay.value;
}

}  // namespace repld
