// `cluster event` and `cluster cleanup`.
#pragma once

#include "api/codec.hpp"
#include "api/command.hpp"

namespace repld::api {

struct event_entry {
    std::optional<std::int64_t> id{};  // nothing: no leader has stored it yet
    std::string time{};
    node_id node = 0;
    std::string node_name{};
    std::string event{};
    bool successful = true;
    std::string details{};
    json evidence{};

    void fields(auto& field) {
        API_FIELDS(id, time, node_name, event, successful, details, evidence);
        field("node_id", node);
    }
};

// Stored events as one JSON string. As objects they take five times as long to send.
struct packed_events {
    std::vector<event_entry> events{};
};
template <>
struct wire<packed_events> {
    static json write(const packed_events& value);
    static packed_events read(const json& from, strictness);
};

struct events_response {
    std::vector<event_entry> events{};      // the newest first
    std::optional<packed_events> packed{};  // instead, if the request allows it
    bool more = false;                      // there is another page

    void fields(auto& field) {
        API_FIELDS(events);
        API_FIELDS_IF_SET(packed, more);
    }
};

struct events_request {
    static constexpr command_spec command{.name = "cluster event",
                                          .callers = caller::local | caller::reader,
                                          .needs = condition::none};
    using response = events_response;

    int limit = 20;
    bool all = false;
    std::optional<node_id> node{};
    std::optional<std::string> node_name{};
    std::optional<std::string> event{};
    std::optional<std::int64_t> before{};  // ids, for paging and following
    std::optional<std::int64_t> after{};
    bool pages = false;      // the client asks for further pages
    bool unwritten = false;  // include the events that wait in the daemons
    bool packed = false;     // with `before`: a longer page, as packed_events

    void fields(auto& field) {
        API_FIELDS(limit, all);
        API_FIELDS_IF_SET(node_name, event, before, after, pages, unwritten, packed);
        field.if_set("node_id", node);
    }
};

struct pending_events_response {
    std::optional<std::vector<json>> events{};  // each as in the peer message "event"

    void fields(auto& field) { API_FIELDS(events); }
};

struct pending_events_request : no_fields {
    static constexpr command_spec command{.name = "node events", .callers = caller::member};
    using response = pending_events_response;
};

struct cleanup_response {
    bool dry_run = false;
    std::int64_t keep_seconds = 0;
    std::uint64_t history_rows = 0;
    std::uint64_t event_rows = 0;
    std::string text{};

    void fields(auto& field) { API_FIELDS(dry_run, keep_seconds, history_rows, event_rows, text); }
};

struct cleanup_request {
    static constexpr command_spec command{.name = "cluster cleanup",
                                          .callers = caller::cluster,
                                          .needs = condition::led,
                                          .runs_on = place::leader,
                                          .limit = std::chrono::seconds(70)};
    using response = cleanup_response;

    std::optional<double> keep_days{};  // nothing: the setting history_retention
    bool events = false;
    std::string node{};  // a name or an id; empty: all
    bool dry_run = false;

    void fields(auto& field) {
        API_FIELDS(events, dry_run);
        API_FIELDS_IF_SET(keep_days, node);
    }
};

}  // namespace repld::api
