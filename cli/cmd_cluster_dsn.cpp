// `replctl cluster dsn`: connection strings with which applications find the primary or a standby.
#include <memory>

#include "api/addresses.hpp"
#include "client_strings.hpp"
#include "commands.hpp"
#include "postgres/client/conninfo.hpp"

namespace repld::cli {
namespace {

struct dsn_options {
    std::string database;
    std::string user;
};

// The nodes' addresses in the client network, by name. Empty if there is no such network, or if the
// daemon is too old to know the request.
api::client_addresses client_network(const session& s) {
    const auto host = load_host_settings(s.config_file);
    if (!host) return {};
    const auto answer =
        ask_local(*host, to_request(api::client_addresses_request()), {reading_limit}, {});
    return answer ? read_result<api::client_addresses>(*answer) : api::client_addresses();
}

// From the client network, or else from postgres.conninfo of each data node. Role, database and
// secrets in that are repld's own.
std::vector<server_address> addresses_in(const session& s, const api::cluster_report& report) {
    const api::client_addresses clients = client_network(s);
    std::vector<server_address> found;
    for (const api::member_report& node : report.nodes) {
        const std::string text = node.conninfo.value_or("");
        if (text.empty()) continue;  // a witness
        const auto theirs = postgres::conninfo::parse(text);
        std::string host;
        if (theirs) host = theirs->get("host").value_or(theirs->get("hostaddr").value_or(""));
        const std::string& name = node.name;
        if (clients.contains(name) && clients.at(name))
            host = *clients.at(name);
        else if (clients.contains(name))
            s.out.warning("using the replication address of " + name +
                          ": it does not answer, or does not listen on the client network");
        // A conninfo with a service, a socket or two hosts does not fit into a list of servers.
        if (host.empty() || host.find_first_of("/@,") != std::string::npos) {
            s.out.warning("left out " + name + ": its postgres.conninfo does not name one host");
            continue;
        }
        found.push_back({host, theirs->get("port").value_or("5432")});
    }
    return found;
}

exit_code run_dsn(session& s, const dsn_options& options) {
    auto [code, answer] = ask(s, to_request(api::show_request()), {reading_limit});
    if (!answer) return code;
    const client_target target{
        addresses_in(s, decode_printable<api::cluster_report>(answer->result)), options.database,
        options.user};
    if (target.servers.empty()) {
        s.out.fail({errc::refused, "the cluster has no server that clients could reach"});
        return exit_code::refused;
    }
    json strings = json::object();
    table rows({"use", "driver", "dsn"});
    for (const auto& [name, use] :
         {std::pair{"writes", client_use::writes}, std::pair{"reads", client_use::reads}}) {
        for (const auto& [driver, text] : client_strings(target, use)) {
            strings[name][driver] = text;
            rows.add({name, driver, text});
        }
    }
    if (s.out.format == output_format::as_json) {
        s.out.print(pretty(strings));
    } else {
        s.out.print(rows);
    }
    return exit_code::done;  // trouble in the cluster changes no string
}

}  // namespace

void add_cluster_dsn(CLI::App* group, command& chosen) {
    auto* app = add_command(group, "dsn",
                            "Print connection strings for applications: libpq, JDBC, Go, Python.",
                            "replctl cluster dsn --dbname app --user app");
    auto options = std::make_shared<dsn_options>();
    app->add_option("--dbname", options->database, "the application's database")->type_name("NAME");
    app->add_option("--user", options->user, "the application's role")->type_name("NAME");
    app->callback(
        [options, &chosen] { chosen = [options](session& s) { return run_dsn(s, *options); }; });
}

}  // namespace repld::cli
