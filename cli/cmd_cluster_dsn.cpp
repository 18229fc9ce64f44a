// `replctl cluster dsn`: connection strings with which applications find the primary or a standby.
#include <memory>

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
json client_network(const session& s) {
    const auto host = load_host_settings(s.config_file);
    if (!host) return json::object();
    const auto answer = ask_local(*host, {"cluster addresses"}, {reading_limit}, {});
    return answer && answer->result.is_object() ? answer->result : json::object();
}

// From the client network, or else from postgres.conninfo of each data node. Role, database and
// secrets in that are repld's own.
std::vector<server_address> addresses_in(const session& s, const json& result) {
    const json clients = client_network(s);
    std::vector<server_address> found;
    for (const auto& node : array_of(result, "nodes")) {
        const std::string text = text_of(node, "conninfo");
        if (text.empty()) continue;  // a witness
        const auto theirs = postgres::conninfo::parse(text);
        std::string host;
        if (theirs) host = theirs->get("host").value_or(theirs->get("hostaddr").value_or(""));
        const std::string name = text_of(node, "name");
        if (clients.contains(name) && clients[name].is_string())
            host = clients[name].get<std::string>();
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
    auto [code, answer] = ask(s, {"cluster show"}, {reading_limit});
    if (!answer) return code;
    const client_target target{addresses_in(s, answer->result), options.database, options.user};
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
