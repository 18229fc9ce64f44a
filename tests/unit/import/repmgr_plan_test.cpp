#include "import/repmgr_plan.hpp"

#include <algorithm>

#include "catch.hpp"
#include "import/commit_mode.hpp"
#include "postgres/client/conninfo.hpp"

using namespace repld;
using namespace repld::import;

namespace {

const std::string minimal =
    "node_id=1\nnode_name='n1'\nconninfo='host=10.0.0.11 user=repmgr dbname=repmgr'\n"
    "data_directory='/var/lib/postgresql/15/main'\n";

result<void> check(const std::string& text) {
    auto parsed = postgres::conninfo::parse(text);
    if (!parsed) return std::move(parsed).error();
    return {};
}

repmgr_conf conf_of(const std::string& more = {}) {
    auto conf = repmgr_conf::parse(minimal + more, "/etc/repmgr.conf");
    REQUIRE(conf.has_value());
    return *conf;
}

// n1 is the primary, n2 a standby, w a witness, as repmgr.nodes has them.
std::vector<repmgr_node> three() {
    std::vector<repmgr_node> nodes(3);
    for (int i = 0; i < 3; ++i) {
        auto& node = nodes[static_cast<std::size_t>(i)];
        node.id = i + 1;
        node.name = i == 2 ? "w" : "n" + std::to_string(i + 1);
        node.role = i == 0   ? repmgr_role::primary
                    : i == 1 ? repmgr_role::standby
                             : repmgr_role::witness;
        if (i > 0) node.upstream = 1;
        node.conninfo = "host=10.0.0.1" + std::to_string(i + 1) + " user=repmgr dbname=repmgr";
        server_facts facts;
        facts.data_directory = "/data/" + node.name;
        facts.in_recovery = i == 1;
        facts.version = 150004;
        facts.slots_free = 8;
        node.facts = facts;
    }
    nodes[0].facts->data_directory = "/var/lib/postgresql/15/main";
    return nodes;
}

std::string value_of(const move_plan& plan, const std::string& key) {
    for (const auto& setting : plan.settings)
        if (setting.key == key) return setting.value;
    return {};
}

bool says(const std::vector<std::string>& texts, const std::string& part) {
    return std::any_of(texts.begin(), texts.end(),
                       [&](const auto& text) { return text.find(part) != std::string::npos; });
}

}  // namespace

TEST_CASE("one file alone makes one host") {
    const auto plan =
        plan_move(conf_of("location='Berlin'\npriority=50\npg_bindir='/usr/lib/postgresql/15/bin'\n"
                          "service_start_command='sudo systemctl start postgresql@15-main'\n"),
                  {}, check);
    REQUIRE(plan.has_value());
    REQUIRE(plan->files.size() == 1);
    const auto read = config::parse(plan->files[0].yaml, check);
    REQUIRE(read.problems.empty());
    CHECK(read.value.node.id == 1);
    CHECK(read.value.node.name == "n1");
    CHECK(read.value.node.location == "Berlin");
    CHECK(read.value.node.priority == 50);
    REQUIRE(read.value.postgres.has_value());
    CHECK(read.value.postgres->data_directory == "/var/lib/postgresql/15/main");
    CHECK(read.value.postgres->bin_directory == "/usr/lib/postgresql/15/bin");
    CHECK(read.value.postgres->conninfo ==
          "host=10.0.0.11 user=repld dbname=repld channel_binding=require");
    CHECK(read.value.postgres->service.start == "sudo systemctl start postgresql@15-main");
    CHECK(config::to_string(read.value.peer.advertise) == "10.0.0.11:7432");
}

TEST_CASE("the table of nodes makes a file for each, a witness without a server") {
    const auto plan = plan_move(conf_of(), three(), check);
    REQUIRE(plan.has_value());
    REQUIRE(plan->files.size() == 3);
    const auto second = config::parse(plan->files[1].yaml, check);
    REQUIRE(second.problems.empty());
    CHECK(second.value.postgres->data_directory == "/data/n2");
    const auto witness = config::parse(plan->files[2].yaml, check);
    REQUIRE(witness.problems.empty());
    CHECK(witness.value.node.role == config::node_role::witness);
    CHECK_FALSE(witness.value.postgres.has_value());
    CHECK(plan->warnings.empty());
}

TEST_CASE("quotes, colons and secrets in values do no harm") {
    auto nodes = three();
    nodes[1].conninfo =
        "host=fd00::12 port=5433 user=repmgr password='a b: #c' options='-c x=\\'y: z\\''";
    nodes[1].facts->data_directory = "/data/it's: #1";
    const auto plan = plan_move(conf_of(), nodes, check);
    REQUIRE(plan.has_value());
    const auto read = config::parse(plan->files[1].yaml, check);
    REQUIRE(read.problems.empty());
    CHECK(read.value.postgres->data_directory == "/data/it's: #1");
    const auto conninfo = postgres::conninfo::parse(read.value.postgres->conninfo);
    REQUIRE(conninfo.has_value());
    CHECK(conninfo->get("port") == "5433");
    CHECK_FALSE(conninfo->has("password"));
    CHECK(config::to_string(read.value.peer.advertise) == "[fd00::12]:7432");
    CHECK(plan->files[1].yaml.find("a b") == std::string::npos);
    CHECK(says(plan->warnings, "password is not imported"));
}

TEST_CASE("names that repld does not know are changed and told") {
    auto nodes = three();
    nodes[1].name = "DB Two";
    nodes[1].location = "Haus 3";
    nodes[1].priority = 999999;
    const auto plan = plan_move(conf_of(), nodes, check);
    REQUIRE(plan.has_value());
    CHECK(plan->files[1].node == "db-two");
    CHECK(says(plan->warnings, "\"DB Two\""));
    CHECK(says(plan->warnings, "\"Haus-3\""));
    CHECK(says(plan->warnings, "999999"));
    nodes[1].name = "N1";
    CHECK_FALSE(plan_move(conf_of(), nodes, check).has_value());
}

TEST_CASE("settings follow from what somebody chose") {
    const auto usual = plan_move(conf_of(), {}, check);
    REQUIRE(usual.has_value());
    CHECK(value_of(*usual, "failover") == "manual");
    CHECK(value_of(*usual, "lease_duration") == "6s");
    CHECK(value_of(*usual, "history").empty());

    const auto quick = plan_move(conf_of("failover='automatic'\nreconnect_attempts=2\n"
                                         "reconnect_interval=1\nmonitoring_history=yes\n"),
                                 {}, check);
    REQUIRE(quick.has_value());
    CHECK(value_of(*quick, "failover") == "automatic");
    CHECK(value_of(*quick, "lease_duration") == "2s");
    CHECK(value_of(*quick, "heartbeat_interval") == "333ms");
    CHECK(value_of(*quick, "history") == "on");

    for (const auto& [text, lease] :
         {std::pair("reconnect_attempts=30\n", "1min"), std::pair("reconnect_interval=2\n", "12s"),
          std::pair("reconnect_attempts=0\n", "1s")}) {
        const auto plan = plan_move(conf_of(text), {}, check);
        REQUIRE(plan.has_value());
        CHECK(value_of(*plan, "lease_duration") == lease);
    }
}

TEST_CASE("standbys that must confirm are counted as PostgreSQL counts them") {
    for (const auto& [names, count] :
         {std::pair("", 0U), std::pair("  ", 0U), std::pair("n2", 1U), std::pair("n2, n3", 1U),
          std::pair("*", 1U), std::pair("ANY 2 (a, b, c)", 2U), std::pair("first 1 (a)", 1U),
          std::pair("FIRST  3(a,b,c)", 3U), std::pair("2 (a, b)", 2U),
          std::pair("first, any", 1U)}) {
        INFO(names);
        CHECK(parse_standby_list(names).needed == count);
    }
    CHECK(parse_standby_list(R"(any 1 (a,"b ""c"""))").names ==
          std::vector<std::string>{"a", R"(b "c")"});
}

TEST_CASE("the plan keeps the mode of commits") {
    for (const auto& [names, options] :
         {std::pair("", "synchronous=0 --set strict=off"),
          std::pair("N2", "synchronous=1 --set strict=on"),
          std::pair("ANY 1 (*)", "synchronous=1 --set strict=on"),
          std::pair("n2, barman", "synchronous=1 --set strict=on"),
          std::pair("barman", "synchronous=0 --set strict=off"),
          std::pair("2 (n2, barman)", "synchronous=0 --set strict=off")}) {
        INFO(names);
        auto nodes = three();
        nodes[0].facts->synchronous_standby_names = names;
        const auto plan = plan_move(conf_of(), nodes, check);
        REQUIRE(plan.has_value());
        CHECK(set_options(*plan).ends_with(options));
        CHECK(plan->list_for_joins.empty());
    }
    CHECK(value_of(*plan_move(conf_of(), {}, check), "synchronous") == "0");
}

TEST_CASE("a standby that the list does not name joins last, and stays asynchronous") {
    auto nodes = three();
    nodes[2].role = repmgr_role::standby;
    nodes[2].name = "far";
    nodes[2].facts->in_recovery = true;
    nodes[0].facts->synchronous_standby_names = "far";
    const auto plan = plan_move(conf_of(), nodes, check);
    REQUIRE(plan.has_value());
    std::vector<std::string> order;
    for (const move_step& step : plan->steps) {
        if (says(step.commands, "node join")) order.push_back(step.where);
        if (says(step.commands, "node set")) order.push_back(step.commands.at(0));
    }
    CHECK(order == std::vector<std::string>{"n1, then far", "n1, then n2",
                                            "replctl node set n2 synchronous=off"});
}

TEST_CASE("a standby that is renamed is on the list under both names") {
    auto nodes = three();
    nodes[1].name = "db.two";
    nodes[0].facts->synchronous_standby_names = R"("DB.two", spare)";
    const auto plan = plan_move(conf_of(), nodes, check);
    REQUIRE(plan.has_value());
    CHECK(plan->list_for_joins == R"(FIRST 1 ("db-two", "DB.two", "spare"))");
}

TEST_CASE("the lines for pg_hba.conf require TLS where the servers have it") {
    for (const bool ssl : {false, true}) {
        auto nodes = three();
        for (auto& node : nodes) node.facts->ssl = ssl;
        const auto plan = plan_move(conf_of(), nodes, check);
        REQUIRE(plan.has_value());
        CHECK(says(open_hba(*plan).commands, "# hostssl ") == ssl);
        CHECK(says(open_hba(*plan).commands, "# host ") != ssl);
        CHECK(says({plan->files[0].yaml}, "channel_binding=require") == ssl);
    }
    const auto unasked = plan_move(conf_of(), {}, check);
    REQUIRE(unasked.has_value());
    CHECK_FALSE(says(open_hba(*unasked).commands, "# host "));
}

TEST_CASE("channel binding is added unless the operator has chosen something else") {
    const auto binding = [](const char* text) {
        return with_default_security(postgres::conninfo::parse(text).value(), true)
            .get("channel_binding")
            .value_or("");
    };
    CHECK(binding("host=a") == "require");
    CHECK(binding("host=a sslmode=require") == "require");
    CHECK(binding("host=a channel_binding=disable") == "disable");
    for (const char* text : {"sslmode=disable", "sslmode=prefer", "sslmode=verify-full",
                             "sslmode=require sslcert=/a.crt"})
        CHECK(binding(text).empty());
}

TEST_CASE("the steps name every host and clone nobody") {
    auto nodes = three();
    nodes[1].slot_name = "repmgr_slot_2";
    const auto plan = plan_move(conf_of("use_replication_slots=true\n"), nodes, check);
    REQUIRE(plan.has_value());
    std::vector<std::string> commands;
    for (const auto& step : plan->steps)
        commands.insert(commands.end(), step.commands.begin(), step.commands.end());
    CHECK(says(commands, "replctl cluster create --set failover=manual"));
    CHECK(says(commands, "replctl node join 10.0.0.11:7432"));
    CHECK(says(commands, "replctl witness join 10.0.0.11:7432"));
    CHECK(says(commands, "repld           10.0.0.12/32"));
    CHECK(says(commands, "'repmgr_slot_2'"));
    CHECK_FALSE(says(commands, "--replace"));
    CHECK_FALSE(says(commands, "restart"));
}

TEST_CASE("every parameter of repmgr has an answer, and no answer twice") {
    for (const auto& row : repmgr_options()) {
        INFO(row.key);
        CHECK(row.text.ends_with('.'));
        CHECK(find_option(row.key) == &row);
        CHECK((row.becomes == fate::file || row.becomes == fate::setting) == !row.to.empty());
    }
    const auto plan = plan_move(conf_of("ssh_options='-q'\nprioriti=1\n"), {}, check);
    REQUIRE(plan.has_value());
    CHECK(plan->options.back().entry.key == "ssh_options");
    CHECK(says(plan->warnings, "/etc/repmgr.conf:6: prioriti: "));
    CHECK(says(plan->warnings, "\"priority\""));
}

TEST_CASE("what cannot be imported is refused with its place") {
    const auto refused = [](const std::string& text, const std::vector<repmgr_node>& nodes,
                            const std::string& part) {
        INFO(text << " " << part);
        const auto conf = repmgr_conf::parse(text, "/etc/repmgr.conf");
        REQUIRE(conf.has_value());
        const auto plan = plan_move(*conf, nodes, check);
        REQUIRE_FALSE(plan.has_value());
        CHECK(plan.error().code == errc::configuration);
        CHECK(plan.error().detail.find(part) != std::string::npos);
    };
    refused("node_name='n1'\n", {}, "/etc/repmgr.conf: node_id: missing");
    refused(minimal + "node_id=0\n", {}, "/etc/repmgr.conf:5: node_id: found \"0\"");
    refused(minimal + "priority='high'\n", {}, "/etc/repmgr.conf:5: priority");
    refused(minimal + "failover='sometimes'\n", {}, "/etc/repmgr.conf:5: failover");
    refused(minimal + "reconnect_interval='5s'\n", {}, "/etc/repmgr.conf:5: reconnect_interval");
    refused(minimal + "conninfo='user=x'\n", {}, "/etc/repmgr.conf:5: conninfo: found no host");
    refused(minimal + "conninfo='host=/tmp'\n", {}, "socket directory \"/tmp\"");
    refused(minimal + "conninfo='hots=n1'\n", {}, "/etc/repmgr.conf:5: conninfo");
    refused(minimal + "data_directory='data'\n", {}, "data_directory");
    auto nodes = three();
    refused(minimal + "node_id=9\n", nodes, "/etc/repmgr.conf:5: node_id: node 9 is not in");
    refused(minimal + "node_name='x'\n", nodes, "repmgr.nodes has \"n1\"");
    nodes[1].role = repmgr_role::primary;
    nodes[1].facts->in_recovery = false;
    refused(minimal, nodes, "several primaries: \"n1\", \"n2\"");
    nodes[1].active = false;
    CHECK(plan_move(conf_of(), nodes, check).has_value());
    nodes[0].facts->in_recovery = true;
    refused(minimal, nodes, "its server is a standby");
}

TEST_CASE("what somebody should know beforehand is told") {
    auto nodes = three();
    nodes.pop_back();
    nodes[1].facts->rewindable = false;
    nodes[1].facts->slots_free = 0;
    auto plan = plan_move(conf_of(), nodes, check);
    REQUIRE(plan.has_value());
    CHECK(says(plan->warnings, "without a witness"));
    CHECK(says(plan->warnings, "wal_log_hints"));
    CHECK(says(plan->warnings, "max_replication_slots"));
    nodes = three();
    nodes[1].facts.reset();
    nodes[1].silence = "could not connect";
    nodes[2].role = repmgr_role::standby;
    nodes[2].facts.reset();
    nodes[2].upstream = 2;
    plan = plan_move(conf_of(), nodes, check);
    REQUIRE(plan.has_value());
    CHECK(says(plan->warnings, "is unreachable"));
    const auto again = std::find_if(plan->steps.begin(), plan->steps.end(), [](const auto& step) {
        return step.title.find("stream from \"n2\" again") != std::string::npos;
    });
    REQUIRE(again != plan->steps.end());
    CHECK(again->where == nodes[2].name);
    CHECK(again->commands == std::vector<std::string>{"replctl standby follow --upstream n2"});
}

TEST_CASE("the command for events comes along, with a shell where it needs one") {
    const auto hooks_of = [](const std::string& more) {
        const auto plan = plan_move(conf_of(more), {}, check);
        REQUIRE(plan.has_value());
        const auto read = config::parse(plan->files[0].yaml, check);
        REQUIRE(read.problems.empty());
        return std::pair(read.value.hooks, plan->warnings);
    };
    const std::string tell =
        "event_notification_command='/opt/tell %n %e %s \"%t\" \"it''s %d\"'\n";
    const auto [plain, told] = hooks_of(tell);
    CHECK(plain.event == "/opt/tell %n %e %s \"%t\" \"it's %d\"");
    CHECK_FALSE(plain.shell);
    CHECK(plain.events.empty());
    CHECK(says(told, "%e expands to repld's event names"));
    const auto [some, unknown] = hooks_of(
        tell + "event_notifications='repmgrd_failover_promote, standby_promote,nonsense'\n");
    CHECK(some.events == std::vector<std::string>{"promoted"});
    CHECK(says(unknown, "repld has no such events: nonsense"));
    CHECK(hooks_of("event_notification_command='echo %d >> /tmp/events'\n").first.shell);
    const auto [none, why] = hooks_of("event_notification_command='/opt/tell %x'\n");
    CHECK(none.event.empty());
    CHECK(says(why, "not imported"));
}

TEST_CASE("a log level that repmgr does not know keeps the default, with a warning") {
    const auto plan = plan_move(conf_of("log_level=WARN\n"), {}, check);
    REQUIRE(plan.has_value());
    CHECK(plan->files[0].yaml.find("level:") == std::string::npos);
    CHECK(says(plan->warnings, "repmgr has no level \"WARN\""));
}
