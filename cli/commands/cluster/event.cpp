// `replctl cluster event`: the events, newest first.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cstdint>
#include <future>
#include <memory>
#include <utility>

#include "api/events.hpp"
#include "commands/commands.hpp"
#include "follow.hpp"
#include "output/text.hpp"
#include "protocol/json_text.hpp"
#include "shared_options.hpp"

namespace repld::cli {
namespace {

constexpr std::uint32_t limit_max = 1000000;
// No daemon answers with fewer at once.
constexpr std::uint32_t page_least = 1000;

struct event_options {
    bool follow = false;
    std::uint32_t count = 0;  // with follow: looks; 0: until somebody interrupts
    std::uint32_t limit = 20;
    bool limited = false;
    bool all = false;
    std::string node_name;
    std::uint32_t node_id = 0;
    std::string event;
};

std::string csv_line(const api::event_entry& e) {
    return fmt::format("{},{},{},{},{},{},{}\n", e.id ? fmt::to_string(*e.id) : "",
                       csv_field(e.time), e.node, csv_field(e.node_name), csv_field(e.event),
                       e.successful ? 't' : 'f', csv_field(e.details));
}

void make_printable(api::event_entry& e) {
    for (std::string* text : {&e.time, &e.node_name, &e.event, &e.details})
        *text = printable(*text);
}

// The member names of the JSON form.
const std::vector<std::string>& csv_names() {
    static const std::vector<std::string> names{"id",    "time",       "node_id", "node_name",
                                                "event", "successful", "details"};
    return names;
}

// Prints each page as it comes.
class event_printer {
public:
    explicit event_printer(const session& s) : s_(s) {}

    void print(std::vector<api::event_entry> events) {
        if (s_.out.format == output_format::as_json) {
            print_json(events);
        } else {
            std::ranges::for_each(events, make_printable);
            print_rows(events);
        }
        is_first_ = false;
    }

    void finish() const {
        if (s_.out.format != output_format::as_json) return;
        s_.out.print(has_events_ ? "\n  ]\n}\n" : "]\n}\n");
    }

private:
    // As pretty() would print the whole list.
    void print_json(const std::vector<api::event_entry>& events) {
        std::string text = is_first_ ? "{\n  \"events\": [" : "";
        for (const api::event_entry& e : events) {
            text += std::exchange(has_events_, true) ? ",\n    " : "\n    ";
            protocol::append_json_text(text, api::encode(e), 2);
        }
        s_.out.print(text);
    }

    void print_rows(const std::vector<api::event_entry>& events) {
        if (s_.out.format == output_format::as_csv) {
            if (is_first_) s_.out.print(table(csv_names()));
            for (const api::event_entry& e : events) s_.out.print(csv_line(e));
            return;
        }
        // A narrow terminal would leave the details a column of a few characters.
        constexpr std::size_t table_width_least = 140;
        const table rows = table_of(events);
        if (is_first_) is_table_ = rows.fits(s_.out.width) || s_.out.width >= table_width_least;
        if (is_table_) return print_lines(rows.text(s_.out.stdout_colours, s_.out.width));
        for (const api::event_entry& e : events) {
            s_.out.print_wrapped(fmt::format("{}  {}  {}{}\n", e.time, e.node_name, e.event,
                                             e.successful ? "" : " (failed)"));
            for (const std::string& line :
                 wrap_text(e.details, std::max<std::size_t>(s_.out.width, 8) - 4))
                s_.out.print("    " + line + "\n");
        }
    }

    // The columns of repmgr's list, in its order. They are no narrower than on earlier pages.
    table table_of(const std::vector<api::event_entry>& events) {
        table rows({"Node ID", fmt::format("{:{}}", "Name", name_width_),
                    fmt::format("{:{}}", "Event", event_width_), "OK", "Timestamp", "Details"});
        // Every page must have the columns of the header.
        if (is_first_ && events.size() < page_least) rows.may_drop({"Node ID"});
        for (const api::event_entry& e : events) {
            rows.add({fmt::to_string(e.node), e.node_name, e.event,
                      e.successful ? cell("t") : cell("f", tint::bad), e.time, e.details});
            name_width_ = std::max(name_width_, display_width(e.node_name));
            event_width_ = std::max(event_width_, display_width(e.event));
        }
        return rows;
    }

    void print_lines(std::string_view text) const {
        constexpr int header_lines = 2;
        for (int i = 0; !is_first_ && i < header_lines; ++i)
            text.remove_prefix(text.find('\n') + 1);
        s_.out.print(text);
    }

    const session& s_;
    bool is_first_ = true;
    bool has_events_ = false;
    bool is_table_ = true;
    std::size_t name_width_ = 1;
    std::size_t event_width_ = 1;
};

// The mistake in the options; empty: none.
std::string objection(const event_options& options) {
    if (options.all && options.limited) return "--all and --limit cannot be used together";
    if (options.node_id != 0 && !options.node_name.empty()) {
        return "--node-id and --node-name cannot be used together";
    }
    if (options.all && options.follow) return "--all and --follow cannot be used together";
    if (options.limit == 0 || options.limit > limit_max) {
        return fmt::format("--limit must be between 1 and {}", limit_max);
    }
    return {};
}

api::events_request question_of(const event_options& options) {
    api::events_request question{static_cast<int>(options.limit), options.all};
    if (!options.node_name.empty()) question.node_name = options.node_name;
    if (options.node_id != 0) question.node = options.node_id;
    if (!options.event.empty()) question.event = options.event;
    question.pages = options.all || options.limit > page_least;
    question.unwritten = !options.follow;  // they have no id yet, and would come again with one
    return question;
}

// Columns would have to be known beforehand.
std::string event_line(const session& s, const json& event) {
    if (s.out.format == output_format::as_json)
        return event.dump(-1, ' ', false, json::error_handler_t::replace) + "\n";
    const auto e = decode_printable<api::event_entry>(event);
    if (s.out.format == output_format::as_csv) return csv_line(e);
    return fmt::format("{}  {}  {}  {}\n", e.time, e.node_name,
                       tinted(e.event + (e.successful ? "" : " FAILED"),
                              e.successful ? tint::none : tint::bad, s.out.stdout_colours),
                       e.details);
}

std::int64_t id_of(const json& event) {
    return decode_printable<api::event_entry>(event).id.value_or(0);
}

// Oldest first, as they come; JSON: one object per line.
exit_code follow_events(session& s, api::events_request question, std::uint32_t looks_max) {
    const auto host = load_host_settings(s.config_file);
    if (!host) return usage_error(s, host.error());
    interruption stop;
    follower daemon(s, *host);
    bool heard = false;
    std::int64_t newest = 0;
    for (std::uint32_t looks = 1;; ++looks) {
        const auto answer = daemon.ask(to_request(question));
        // The server may be away for a while, as in a failover. A refusal of the first question is
        // final.
        if (answer && answer->failure && !heard) {
            static_cast<void>(report(s, *answer));
            return answer->code;
        }
        if (answer && !answer->failure) {
            if (!heard && s.out.format == output_format::as_csv)
                s.out.print(table(csv_names()).csv());
            heard = true;
            const json& events = array_of(answer->result, "events");
            for (auto event = events.rbegin(); event != events.rend(); ++event) {
                s.out.print(event_line(s, *event));
                newest = std::max(newest, id_of(*event));
            }
            question.after = newest;
            question.all = true;  // none is left out, however many come at once
            question.pages = true;
            if (!console::flush()) return exit_code::done;  // main reports it
        }
        if (looks == looks_max) return heard ? exit_code::done : exit_code::unreachable;
        if (stop.comes_within(follow_interval)) return exit_code::done;
    }
}

// Errors: protocol.
result<api::events_response> read_page(const json& answer) {
    auto page = api::decode<api::events_response>(answer);
    if (page && page->packed) page->events = std::move(page->packed->events);
    return page;
}

// Also decodes it, since this runs beside the printing of the page before.
result<api::events_response> fetch_page(const session& s, const api::events_request& question) {
    const auto host = load_host_settings(s.config_file);
    if (!host) return host.error();
    const auto answer = ask_local(*host, to_request(question), {reading_limit}, {});
    if (!answer) return answer.error();
    if (const auto& failure = answer->failure) return *failure;
    return read_page(answer->result);
}

// A daemon sends some events at a time, and says whether there are more.
result<void> print_pages(const session& s, api::events_request question, const json& first) {
    event_printer printer(s);
    question.packed = true;
    for (auto page = read_page(first);;) {
        if (!page) return page.error();
        if (!question.all) question.limit -= static_cast<int>(page->events.size());
        // Events that no leader has stored yet have no id.
        const auto stored = std::ranges::find_last_if(page->events, [](auto& e) { return !!e.id; });
        std::future<result<api::events_response>> next;
        if (page->more && question.limit > 0 && !stored.empty()) {
            question.before = stored.front().id;
            next = std::async(std::launch::async, fetch_page, std::cref(s), question);
        }
        printer.print(std::move(page->events));
        if (!next.valid()) break;
        if (!console::flush()) return {};  // main reports it
        page = next.get();
    }
    printer.finish();
    return {};
}

exit_code run_event(session& s, const event_options& options) {
    if (auto wrong = objection(options); !wrong.empty())
        return fail(s,
                    {errc::usage, std::move(wrong), {}, "Try \"replctl cluster event --help\"."});
    const api::events_request question = question_of(options);
    if (options.follow) return follow_events(s, question, options.count);
    auto [code, answer] = ask(s, to_request(question), {reading_limit});
    if (!answer) return code;
    const auto printed = print_pages(s, question, answer->result);
    if (printed) return code;
    s.out.fail(printed.error());
    return exit_code::unreachable;
}

}  // namespace

void add_cluster_event(CLI::App* group, command& chosen) {
    auto* app = add_command(group, "event", "List events, newest first.",
                            "replctl cluster event --node-name n2 --event promoted");
    auto options = std::make_shared<event_options>();
    auto* limit =
        app->add_option("--limit", options->limit, "maximum number of events (default 20)")
            ->type_name("N")
            ->transform(decimal());
    app->add_flag("--all", options->all, "list all events");
    app->add_option("--node-name", options->node_name, "only events of this node")
        ->type_name("NAME");
    app->add_option("--node-id", options->node_id, "only events of the node with this ID")
        ->type_name("N")
        ->transform(decimal());
    app->add_option("--event", options->event, "only events of this type")->type_name("EVENT");
    app->add_flag("--follow", options->follow,
                  "print recent events, oldest first, then new ones as they occur, until Ctrl-C");
    app->add_option("--count", options->count, "with --follow: exit after N polls")
        ->type_name("N")
        ->transform(decimal());
    app->callback([options, limit, &chosen] {
        options->limited = limit->count() > 0;
        chosen = [options](session& s) { return run_event(s, *options); };
    });
}

}  // namespace repld::cli
