#include "node/event_message.hpp"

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

json encode_event(const schema::event_row& row) {
    return api::encode(event_message{row});
}

schema::event_row decode_event(node_id from, const json& body) {
    event_message row = api::decode<event_message>(body).value_or(event_message());
    if (row.node == 0) row.node = from;
    return row;
}

}  // namespace repld
