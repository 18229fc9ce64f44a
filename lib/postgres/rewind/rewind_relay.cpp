#include "postgres/rewind/rewind_relay.hpp"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "async/disk_worker.hpp"
#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/client/silence.hpp"
#include "postgres/server/control/rule.hpp"
#include "postgres/server/server_base.hpp"
#include "postgres/server/session/repair_session.hpp"

namespace repld::postgres {
namespace {

using relay_protocol = asio::local::stream_protocol;

constexpr duration relay_setup_limit = std::chrono::seconds(10);
constexpr const char* relay_port = "5432";
constexpr std::uint32_t protocol_3_0 = 0x30000;
// The longest message has the names of 1000 files.
constexpr std::uint32_t relay_message_max = 16U * 1024 * 1024;
// A binary row has up to 1 MiB, and a connection accepts answers of up to 32 MiB.
constexpr std::size_t binary_rows_per_fetch = 24;
constexpr std::size_t text_rows_per_fetch = 10000;
constexpr std::size_t insert_bytes = std::size_t{256} * 1024;

// --- messages of PostgreSQL's frontend/backend protocol

std::string wire_integer(std::size_t value, int bytes) {
    std::string out;
    while (bytes-- > 0) out += static_cast<char>((value >> (8 * bytes)) & 0xFFU);
    return out;
}

constexpr std::uint32_t wire_null = 0xFFFFFFFF;

std::string wire_string(std::string_view text) {
    return std::string(text) + '\0';
}

std::string wire_message(char type, const std::string& body = {}) {
    return type + wire_integer(body.size() + 4, 4) + body;
}

std::string row_description(const row_set& rows, bool binary) {
    std::string body = wire_integer(rows.columns.size(), 2);
    for (std::size_t i = 0; i < rows.columns.size(); ++i) {
        // No table and column of origin, a variable length, and no type modifier.
        body += wire_string(rows.columns[i]) + wire_integer(0, 6) +
                wire_integer(rows.column_types[i], 4) + std::string(6, '\xFF') +
                wire_integer(binary ? 1 : 0, 2);
    }
    return wire_message('T', body);
}

std::string data_row(const std::vector<row_set::value>& row) {
    std::string body = wire_integer(row.size(), 2);
    for (const row_set::value& value : row) {
        body += wire_integer(value ? value->size() : wire_null, 4);
        if (value) body += *value;
    }
    return wire_message('D', body);
}

std::string ready_for_query() {
    return wire_message('Z', "I");
}

// Beyond the end of the message it returns zeros and empty strings.
class wire_reader {
public:
    explicit wire_reader(std::string_view body) : rest_(body) {}

    std::string bytes(std::size_t count) {
        std::string taken(rest_.substr(0, count));
        rest_.remove_prefix(taken.size());
        return taken;
    }
    std::uint32_t integer(std::size_t size) {
        std::uint32_t value = 0;
        for (const char c : bytes(size)) value = (value << 8U) | static_cast<unsigned char>(c);
        return value;
    }
    std::string text() {
        std::string taken = bytes(rest_.find('\0'));
        bytes(1);
        return taken;
    }

private:
    std::string_view rest_;
};

// --- statements

error not_relayed(std::string_view what) {
    return error{errc::protocol,
                 fmt::format("cannot pass {} to the source over a replication connection", what)};
}

// pg_rewind has fewer than ten parameters, and no dollar sign elsewhere in a statement.
result<std::string> with_literals(std::string_view sql, const std::vector<std::string>& values) {
    std::string out;
    for (std::size_t i = 0; i < sql.size(); ++i) {
        if (sql[i] != '$') {
            out += sql[i];
            continue;
        }
        const auto index = static_cast<std::size_t>(++i < sql.size() ? sql[i] - '1' : -1);
        if (index >= values.size() || values.size() > 9) return not_relayed("this parameter");
        out += quote_literal(values[index]);
    }
    return out;
}

// A line of COPY's text format as a row of VALUES. pg_rewind escapes nothing in it.
std::string values_row(std::string_view line) {
    std::string row = "(";
    for (std::size_t tab = line.find('\t'); tab != std::string_view::npos; tab = line.find('\t')) {
        row += quote_literal(line.substr(0, tab)) + ",";
        line.remove_prefix(tab + 1);
    }
    return row + quote_literal(line) + ")";
}

// One session of pg_rewind. Any error ends it, since pg_rewind does not continue after one.
class relay_session {
public:
    relay_session(relay_protocol::socket client, connection& source, duration limit)
        : client_(std::move(client)), source_(source), limit_(limit) {}

    task<void> run() {
        result<void> done = co_await accept_login();
        while (done) {
            auto type = co_await receive(1);
            if (!type || *type == "X") co_return;
            auto body = co_await receive_body();
            if (!body) co_return;
            done = co_await handle(type->front(), std::move(*body));
        }
        const std::string fields = wire_string("SFATAL") + wire_string("C08006") +
                                   wire_string("M" + words_of(done.error())) + '\0';
        static_cast<void>(co_await send(wire_message('E', fields)));
    }

private:
    task<result<std::string>> receive(std::size_t count) {
        std::string bytes(count, '\0');
        const auto [failed, got] =
            co_await asio::async_read(client_, asio::buffer(bytes), as_result);
        if (failed) co_return platform::os_error("could not read from pg_rewind", failed.value());
        co_return bytes;
    }

    task<result<std::string>> receive_body() {
        const auto header = co_await receive(4);
        if (!header) co_return header;
        const std::uint32_t length = wire_reader(*header).integer(4);
        if (length < 4 || length > relay_message_max)
            co_return not_relayed("a message of this size");
        co_return co_await receive(length - 4);
    }

    task<result<void>> send(std::string bytes) {
        const auto [failed, sent] =
            co_await asio::async_write(client_, asio::buffer(bytes), as_result);
        if (failed) co_return platform::os_error("could not write to pg_rewind", failed.value());
        co_return result<void>();
    }

    task<result<void>> accept_login() {
        const auto startup = co_await receive_body();
        if (!startup) co_return startup.error();
        wire_reader in(*startup);
        const std::uint32_t version = in.integer(4);
        std::string extensions;
        std::size_t count = 0;
        for (std::string name = in.text(); !name.empty(); name = in.text()) {
            in.text();
            if (!name.starts_with("_pq_.")) continue;
            extensions += wire_string(name);
            ++count;
        }
        // File names must not be converted.
        const auto facts = co_await source_.query_simple(
            "SELECT current_setting('server_version') AS server_version, "
            "set_config('client_encoding', current_setting('server_encoding'), false) AS "
            "client_encoding, 'on' AS standard_conforming_strings",
            limit_);
        if (!facts) co_return facts.error();
        std::string reply;
        if (version != protocol_3_0 || count > 0)
            reply = wire_message(
                'v', wire_integer(protocol_3_0, 4) + wire_integer(count, 4) + extensions);
        reply += wire_message('R', wire_integer(0, 4));
        for (const std::string& name : facts->columns)
            reply += wire_message('S', wire_string(name) + wire_string(facts->text(0, name)));
        co_return co_await send(reply + ready_for_query());
    }

    task<result<void>> handle(char type, std::string body) {
        wire_reader in(body);
        switch (type) {
            case 'Q': co_return co_await simple_query(in.text());
            case 'P': {
                const std::string name = in.text();
                prepared_[name] = in.text();
                co_return co_await send(wire_message('1'));
            }
            case 'B': {
                if (auto bound = bind(in); !bound) co_return bound;
                co_return co_await send(wire_message('2'));
            }
            case 'D': co_return result<void>();  // the description precedes the first row
            case 'E': co_return co_await stream_rows(bound_, binary_);
            case 'S': co_return co_await send(ready_for_query());
            case 'd': {
                copied_ += body;
                if (copied_.size() < insert_bytes) co_return result<void>();
                co_return co_await insert_copied();
            }
            case 'c': {
                const auto inserted = co_await insert_copied();
                if (!inserted) co_return inserted;
                if (!copied_.empty()) co_return not_relayed("an incomplete row");
                co_return co_await send(wire_message('C', wire_string("COPY")) + ready_for_query());
            }
            default: co_return not_relayed(fmt::format("a message of type \"{}\"", type));
        }
    }

    result<void> bind(wire_reader& in) {
        in.text();  // the portal
        const auto statement = prepared_.find(in.text());
        if (statement == prepared_.end()) return not_relayed("an unknown statement");
        for (std::uint32_t formats = in.integer(2); formats > 0; --formats)
            if (in.integer(2) != 0) return not_relayed("a binary parameter");
        std::vector<std::string> values(in.integer(2));
        for (std::string& value : values) {
            const std::uint32_t length = in.integer(4);
            if (length == wire_null) return not_relayed("a null parameter");
            value = in.bytes(length);
        }
        if (in.integer(2) > 1) return not_relayed("a list of result formats");
        binary_ = in.integer(2) == 1;
        auto sql = with_literals(statement->second, values);
        if (!sql) return std::move(sql).error();
        bound_ = std::move(*sql);
        return {};
    }

    task<result<void>> simple_query(std::string sql) {
        constexpr std::string_view copy = "COPY ";
        constexpr std::string_view from_client = " FROM STDIN";
        // Version 13 lists the blocks that it needs in a temporary table.
        if (sql.starts_with(copy) && sql.ends_with(from_client)) {
            copy_into_ = sql.substr(copy.size(), sql.size() - copy.size() - from_client.size());
            co_return co_await send(wire_message('G', wire_integer(0, 3)));
        }
        result<void> done;
        if (sql.starts_with("SELECT") || sql.starts_with("WITH"))
            done = co_await stream_rows(std::move(sql), false);
        else
            done = co_await run_utility(std::move(sql));
        if (!done) co_return done;
        co_return co_await send(ready_for_query());
    }

    task<result<void>> run_utility(std::string sql) {
        const auto rows = co_await source_.query_simple(std::move(sql), limit_);
        if (!rows) co_return rows.error();
        std::string reply = rows->columns.empty() ? "" : row_description(*rows, false);
        for (const auto& row : rows->rows) reply += data_row(row);
        co_return co_await send(reply + wire_message('C', wire_string(rows->command_tag)));
    }

    task<result<void>> stream_rows(std::string sql, bool binary) {
        const auto declared = co_await source_.query_simple(
            fmt::format("BEGIN; DECLARE relayed {} NO SCROLL CURSOR FOR {}", binary ? "BINARY" : "",
                        sql),
            limit_);
        if (!declared) co_return declared.error();
        const std::size_t batch = binary ? binary_rows_per_fetch : text_rows_per_fetch;
        std::size_t total = 0;
        for (bool more = true; more;) {
            const auto rows =
                co_await source_.query_simple(fmt::format("FETCH {} FROM relayed", batch), limit_);
            if (!rows) co_return rows.error();
            result<void> sent;
            if (total == 0) sent = co_await send(row_description(*rows, binary));
            for (std::size_t i = 0; sent && i < rows->size(); ++i)
                sent = co_await send(data_row(rows->rows[i]));
            if (!sent) co_return sent;
            total += rows->size();
            more = rows->size() == batch;
        }
        const auto closed = co_await source_.query_simple("COMMIT", limit_);
        if (!closed) co_return closed.error();
        co_return co_await send(wire_message('C', wire_string(fmt::format("SELECT {}", total))));
    }

    task<result<void>> insert_copied() {
        std::string values;
        std::string_view rest = copied_;
        for (std::size_t end = rest.find('\n'); end != std::string_view::npos;
             end = rest.find('\n')) {
            values += (values.empty() ? "" : ",") + values_row(rest.substr(0, end));
            rest.remove_prefix(end + 1);
        }
        copied_.erase(0, copied_.size() - rest.size());
        if (values.empty()) co_return result<void>();
        const auto inserted = co_await source_.query_simple(
            fmt::format("INSERT INTO {} VALUES {}", copy_into_, values), limit_);
        if (!inserted) co_return inserted.error();
        co_return result<void>();
    }

    relay_protocol::socket client_;
    connection& source_;
    duration limit_;
    std::map<std::string, std::string> prepared_;
    std::string bound_;
    bool binary_ = false;
    std::string copy_into_;
    std::string copied_;  // not inserted yet
};

struct relay_listener {
    platform::unique_fd directory;
    platform::unique_fd socket;
    std::string host;  // short enough for a socket address, wherever the directory is
};

// The relay asks for no password, so only this user may enter the directory.
result<std::shared_ptr<relay_listener>> listen_privately(const std::filesystem::path& directory) {
    std::error_code ignored;
    std::filesystem::remove_all(directory, ignored);
    if (::mkdir(directory.c_str(), S_IRWXU) != 0)
        return platform::path_error("create directory", directory, errno);
    auto made = std::make_shared<relay_listener>();
    made->directory.reset(::open(directory.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    if (!made->directory.valid()) return platform::path_error("open directory", directory, errno);
    made->host = fmt::format("/proc/{}/fd/{}", ::getpid(), made->directory.get());
    const relay_protocol::endpoint address(fmt::format("{}/.s.PGSQL.{}", made->host, relay_port));
    made->socket.reset(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
    if (!made->socket.valid() ||
        ::bind(made->socket.get(), address.data(), static_cast<socklen_t>(address.size())) != 0 ||
        ::listen(made->socket.get(), 1) != 0)
        return platform::path_error("create a socket in", directory, errno);
    return made;
}

result<void> remove_relay_directory(const std::filesystem::path& directory) {
    std::error_code ignored;
    std::filesystem::remove_all(directory, ignored);
    return {};
}

// Runs until it is cancelled, so that pg_rewind's exit decides the outcome.
task<void> serve_relay(relay_protocol::acceptor& acceptor, connection& source, duration limit) {
    auto [failed, client] = co_await acceptor.async_accept(as_result);
    if (!failed) {
        relay_session session(std::move(client), source, limit);
        co_await session.run();
    }
    for (;;) co_await pause_for(limit);
}

}  // namespace

task<result<rewind_outcome>> run_pg_rewind_relayed(local_server& server,
                                                   std::filesystem::path state_directory,
                                                   std::string source_conninfo, rewind_run how,
                                                   duration limit) {
    using asio::experimental::awaitable_operators::operator||;
    auto target = conninfo::parse(source_conninfo);
    if (!target) co_return std::move(target).error();
    target->set_default("dbname", "postgres");
    const std::string bounded = with_bounded_host_silence(std::move(*target)).to_string();
    auto source = co_await open_on_walsender(under_name(bounded, copy_name), relay_setup_limit);
    if (!source) co_return std::move(source).error();

    const std::filesystem::path directory = state_directory / "rewind-relay";
    const auto listener =
        co_await server.read_disk(async::job(listen_privately, directory), relay_setup_limit);
    if (!listener) co_return listener.error();
    relay_protocol::acceptor acceptor(co_await asio::this_coro::executor);
    boost::system::error_code failed;
    if (acceptor.assign(relay_protocol(), (*listener)->socket.get(), failed))
        co_return platform::os_error("could not watch a socket", failed.value());
    static_cast<void>((*listener)->socket.release());

    program_conninfo relay;
    // These override libpq's environment variables.
    relay.text = fmt::format(
        "host={} hostaddr='' port={} gssencmode=disable channel_binding=disable "
        "target_session_attrs=any",
        (*listener)->host, relay_port);
    auto either = run_pg_rewind(server.settings().bin_directory, server.settings().data_directory,
                                std::move(relay), how, limit) ||
                  serve_relay(acceptor, **source, limit);
    auto ended = co_await std::move(either);
    static_cast<void>(
        co_await server.on_disk(async::job(remove_relay_directory, directory), relay_setup_limit));
    auto ran = std::get<0>(std::move(ended));
    if (ran) co_return ran;
    // Unlike the errors above, this one may come after pg_rewind has begun.
    rewind_outcome unknown;
    unknown.words = words_of(ran.error());
    co_return unknown;
}

}  // namespace repld::postgres
