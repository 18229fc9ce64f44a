#include "postgres/rewind/rewind_source.hpp"

#include <spdlog/fmt/fmt.h>

#include "postgres/client/connection.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/session/repair_session.hpp"

namespace repld::postgres {
namespace {

using namespace std::chrono_literals;

constexpr duration ask_again = 50ms;
constexpr std::string_view refused_login = "28";  // class of SQLSTATE: password, pg_hba.conf, role

int digit(char c) {
    if (c >= '0' && c <= '9') return c - '0';
    if (c >= 'a' && c <= 'f') return c - 'a' + 10;
    return -1;
}

// Decodes bytea as the server prints it, "\x0123..."; empty if it is anything else.
std::string bytes_of(std::string_view text) {
    if (!text.starts_with("\\x") || text.size() % 2 != 0) return {};
    std::string out;
    out.reserve(text.size() / 2);
    for (std::size_t i = 2; i < text.size(); i += 2) {
        const int high = digit(text[i]);
        const int low = digit(text[i + 1]);
        if (high < 0 || low < 0) return {};
        out += static_cast<char>(high * 16 + low);
    }
    return out;
}

}  // namespace

task<result<timeline_id>> wait_for_timeline(std::string conninfo_text, timeline_id timeline,
                                            boot_time deadline) {
    return wait_for_timeline(std::move(conninfo_text), timeline, deadline, nullptr);
}

task<result<timeline_id>> wait_for_timeline(std::string conninfo_text, timeline_id timeline,
                                            boot_time deadline,
                                            std::function<void(const std::string&)> report) {
    std::optional<error> last;
    timeline_id seen = 0;
    for (;;) {
        auto opened = co_await open_source(conninfo_text, std::min<duration>(until(deadline), 10s));
        // A person has to mend that. It is told at once, and tried again later.
        if (!opened && sqlstate_of(opened.error()).starts_with(refused_login))
            co_return std::move(opened).error();
        if (!opened) last = opened.error();
        while (opened && !passed(deadline)) {
            auto rows = co_await (*opened)->query_simple(
                "SELECT timeline_id FROM pg_catalog.pg_control_checkpoint()", until(deadline));
            if (!rows) {
                // A question that was cut off by the end of the time says less than its last
                // answer.
                if (seen == 0 || !passed(deadline)) last = rows.error();
                break;
            }
            seen = static_cast<timeline_id>(rows->number(0, "timeline_id").value_or(0));
            if (seen >= timeline) co_return seen;
            last.reset();
            if (report)
                report(fmt::format("waits for the primary's first checkpoint on timeline {}",
                                   timeline));
            co_await pause_for(ask_again);
        }
        if (passed(deadline)) break;
        if (report && last) report("cannot query the primary: " + words_of(*last));
        co_await pause_for(ask_again);
    }
    if (last) co_return *last;
    co_return error{
        errc::refused,
        fmt::format("cannot rewind yet: the source has not completed a checkpoint on timeline {}",
                    timeline),
        fmt::format("Its control file is on timeline {}.", seen), "Run CHECKPOINT on the source."};
}

task<result<std::vector<timeline_switch>>> read_history(std::string conninfo_text,
                                                        timeline_id timeline, duration limit) {
    if (timeline <= 1) co_return std::vector<timeline_switch>{};
    const boot_time deadline = platform::boot_now() + limit;
    auto parsed = conninfo::parse(conninfo_text);
    if (!parsed) co_return std::move(parsed).error();
    // The pg_hba lines of the source certainly allow "replication". On this host that is not
    // certain.
    parsed->set("replication", "true");
    auto opened = co_await connection::open(parsed->to_string(), limit);
    if (!opened) co_return std::move(opened).error();
    auto rows = co_await (*opened)->query_simple("TIMELINE_HISTORY " + std::to_string(timeline),
                                                 until(deadline));
    if (!rows) co_return std::move(rows).error();
    co_return parse_history(rows->text(0, "content"), timeline);
}

task<result<std::optional<std::string>>> read_source_wal(connection& source, std::string name,
                                                         std::uint64_t offset, std::uint64_t bytes,
                                                         boot_time deadline) {
    auto rows = co_await source.query_simple(
        "SELECT pg_catalog.pg_read_binary_file(" + quote_literal("pg_wal/" + name) + ", " +
            std::to_string(offset) + ", " + std::to_string(bytes) + ", true)",
        until(deadline));
    if (!rows) co_return std::move(rows).error();
    std::optional<std::string> read(bytes_of(rows->at(0, std::size_t{0}).value_or("")));
    if (read->size() != bytes) read.reset();
    co_return read;
}

}  // namespace repld::postgres
