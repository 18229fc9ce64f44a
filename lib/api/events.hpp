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
        field("id", id);
        field("time", time);
        field("node_id", node);
        field("node_name", node_name);
        field("event", event);
        field("successful", successful);
        field("details", details);
        field("evidence", evidence);
    }
};

struct events_response {
    std::vector<event_entry> events{};  // the newest first
    bool more = false;                  // there is another page

    void fields(auto& field) {
        field("events", events);
        field.if_set("more", more);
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

    void fields(auto& field) {
        field("limit", limit);
        field("all", all);
        field.if_set("node_id", node);
        field.if_set("node_name", node_name);
        field.if_set("event", event);
        field.if_set("before", before);
        field.if_set("after", after);
        field.if_set("pages", pages);
        field.if_set("unwritten", unwritten);
    }
};

struct pending_events_response {
    std::optional<std::vector<json>> events{};  // each as in the peer message "event"

    void fields(auto& field) { field("events", events); }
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

    void fields(auto& field) {
        field("dry_run", dry_run);
        field("keep_seconds", keep_seconds);
        field("history_rows", history_rows);
        field("event_rows", event_rows);
        field("text", text);
    }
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
        field.if_set("keep_days", keep_days);
        field("events", events);
        field.if_set("node", node);
        field("dry_run", dry_run);
    }
};

}  // namespace repld::api
