#include "postgres/client/pgbouncer.hpp"

#include "postgres/client/conninfo.hpp"

namespace repld::postgres {

namespace {

constexpr const char* console_database = "pgbouncer";

task<result<void>> say(connection& console, std::string command, duration limit) {
    const auto done = co_await console.query_simple(std::move(command), limit);
    if (!done) co_return done.error();
    co_return result<void>();
}

}  // namespace

task<result<std::unique_ptr<connection>>> open_console(std::string conninfo_text, duration limit) {
    auto target = conninfo::parse(conninfo_text);
    if (!target) co_return std::move(target).error();
    // An empty value is not sent. It marks this session as one that takes commands and no SQL.
    // Otherwise a SET would change PgBouncer's own settings.
    target->set("replication", "");
    std::string text = target->to_string();
    co_return co_await connection::open(std::move(text), limit);
}

task<result<pooler_settings>> read_pooler_settings(connection& console, duration limit) {
    const auto answer = co_await console.query_simple("SHOW CONFIG", limit);
    if (!answer) co_return answer.error();
    pooler_settings settings;
    for (std::size_t i = 0; i < answer->size(); ++i)
        settings[answer->text(i, "key")] = answer->text(i, "value");
    co_return settings;
}

std::vector<pooled_database> read_pooled(const row_set& answer) {
    std::vector<pooled_database> all;
    for (std::size_t i = 0; i < answer.size(); ++i) {
        pooled_database one{answer.text(i, "name"), answer.text(i, "paused") == "1",
                            answer.text(i, "host"), answer.text(i, "port")};
        if (one.name != console_database) all.push_back(std::move(one));
    }
    return all;
}

task<result<std::vector<pooled_database>>> pooled_databases(connection& console, duration limit) {
    const auto answer = co_await console.query_simple("SHOW DATABASES", limit);
    if (!answer) co_return answer.error();
    co_return read_pooled(*answer);
}

task<result<void>> pause_database(connection& console, std::string name, duration limit) {
    std::string command = "PAUSE " + quote_identifier(name);
    return say(console, std::move(command), limit);
}

task<result<void>> resume_database(connection& console, std::string name, duration limit) {
    std::string command = "RESUME " + quote_identifier(name);
    auto done = co_await say(console, std::move(command), limit);
    for (const char* nothing_to_do : {"is not paused", "no such database"})
        // outside text
        if (!done && done.error().message.find(nothing_to_do) != std::string::npos)
            co_return result<void>();
    co_return done;
}

task<result<void>> kill_database(connection& console, std::string name, duration limit) {
    std::string command = "KILL " + quote_identifier(name);
    return say(console, std::move(command), limit);
}

task<result<std::set<std::string>>> databases_with_obsolete_servers(connection& console,
                                                                    duration limit) {
    const auto answer = co_await console.query_simple("SHOW SERVERS", limit);
    if (!answer) co_return answer.error();
    std::set<std::string> names;
    for (std::size_t i = 0; i < answer->size(); ++i)
        if (answer->text(i, "state") == "active" && answer->text(i, "close_needed") == "1")
            names.insert(answer->text(i, "database"));
    co_return names;
}

task<result<void>> reload_pooler(connection& console, duration limit) {
    return say(console, "RELOAD", limit);
}

}  // namespace repld::postgres
