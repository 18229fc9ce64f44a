#include "services/event_message.hpp"

#include "api/codec.hpp"

namespace repld {

namespace {

struct event_message : schema::event_row {
    void fields(auto& field) {
        field("node", node);
        field("time", time);
        field("event", event);
        field("successful", successful);
        field("details", details);
        field("evidence", evidence);
    }
};

}  // namespace

json encode_event(const schema::event_row& event) {
    return api::encode(event_message{event});
}

schema::event_row decode_event(node_id from, const json& message) {
    event_message event = api::decode<event_message>(message).value_or(event_message());
    if (event.node == 0) event.node = from;
    return event;
}

}  // namespace repld
