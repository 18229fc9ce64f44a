// PostgreSQL refuses a login in the language of its lc_messages. The remedy is the same in each.
#include <array>
#include <utility>
#include <vector>

#include "../process/run_task.hpp"
#include "async/spawn.hpp"
#include "doctor_fixture.hpp"
#include "server/inspect/reach.hpp"

using namespace repld;
using namespace repld::test;
using namespace std::chrono_literals;

namespace {

// PostgreSQL's message ErrorResponse.
std::string error_response(const std::string& sqlstate, const std::string& text) {
    std::string fields;
    for (const std::string& field :
         std::vector<std::string>{"SFATAL", "VFATAL", "C" + sqlstate, "M" + text})
        fields += field + '\0';
    fields += '\0';
    const std::size_t length = fields.size() + 4;
    std::string message = "E";
    for (const unsigned shift : {24U, 16U, 8U, 0U})
        message += static_cast<char>((length >> shift) & 0xFFU);
    return message + fields;
}

task<void> refuse_one(asio::ip::tcp::acceptor door, std::string answer) {
    auto [failed, client] = co_await door.async_accept(as_result);
    if (failed) co_return;
    std::array<char, 1024> startup{};
    co_await client.async_read_some(asio::buffer(startup), as_result);
    co_await asio::async_write(client, asio::buffer(answer), as_result);
}

task<api::probe_result> try_refusing_server(std::string answer) {
    const asio::ip::tcp::endpoint any_port(asio::ip::address_v4::loopback(), 0);
    asio::ip::tcp::acceptor door(co_await asio::this_coro::executor, any_port);
    std::string conninfo = "host=127.0.0.1 user=repld dbname=repld sslmode=disable port=" +
                           std::to_string(door.local_endpoint().port());
    const auto executor = door.get_executor();
    async::spawn(executor, refuse_one(std::move(door), std::move(answer)));
    co_return co_await probe_server(std::move(conninfo), sql_kind::query, 1, 10s);
}

api::probe_result login_refused_by(const std::string& sqlstate, const std::string& text) {
    return testing::run_task(try_refusing_server(error_response(sqlstate, text)));
}

// The remedy of the doctor when n2 tells this of its way to n1.
std::string remedy_of(const api::probe_result& way) {
    doctor_fixture f;
    f.reports[2]["reached"][0]["ways"]["sql"] = api::encode(way);
    for (const api::doctor_finding& one : f.examine())
        if (one.node_id == 2U && one.check.name() == "connections") return one.hint;
    return {};
}

}  // namespace

TEST_CASE("a wrong password has one remedy, whatever the language of the server") {
    const api::probe_result english =
        login_refused_by("28P01", "password authentication failed for user \"repld\"");
    const api::probe_result german =
        login_refused_by("28P01", "Passwort-Authentifizierung für Benutzer »repld« fehlgeschlagen");
    CHECK(german.failure.find("Passwort-Authentifizierung") != std::string::npos);
    const std::string remedy = remedy_of(english);
    CHECK(remedy.find("replctl cluster password") != std::string::npos);
    CHECK(remedy_of(german) == remedy);
}

TEST_CASE("a missing line of pg_hba.conf is told, whatever the language of the server") {
    const api::probe_result english =
        login_refused_by("28000",
                         "no pg_hba.conf entry for host \"10.0.0.13\", user \"repld\", "
                         "database \"repld\", no encryption");
    const api::probe_result german =
        login_refused_by("28000",
                         "kein pg_hba.conf-Eintrag für Host »10.0.0.13«, Benutzer »repld«, "
                         "Datenbank »repld«, keine Verschlüsselung");
    const std::string remedy = remedy_of(english);
    CHECK(remedy.find("Add to pg_hba.conf of n1") != std::string::npos);
    CHECK(remedy.find("10.0.0.13/32") != std::string::npos);
    CHECK(remedy_of(german) == remedy);
}

TEST_CASE("a server without a free connection is not one that refuses this node") {
    CHECK(
        login_refused_by("53300", "number of requested standby connections exceeds max_wal_senders")
            .transient);
    CHECK(login_refused_by("57P03", "the database system is starting up").transient);
    CHECK_FALSE(login_refused_by("28000", "no pg_hba.conf entry").transient);
}

TEST_CASE("a refusal for another reason gets neither remedy") {
    const std::vector<std::pair<std::string, std::string>> refusals = {
        {"3D000", "Datenbank »repld« existiert nicht"},
        {"28000", "role \"repld\" is not permitted to log in"},
        {"28000", "Rolle »repld« existiert nicht"}};
    for (const auto& [sqlstate, text] : refusals) {
        INFO(text);
        const std::string remedy = remedy_of(login_refused_by(sqlstate, text));
        CHECK(remedy.find("PostgreSQL on n1 rejected the connection") != std::string::npos);
    }
}
