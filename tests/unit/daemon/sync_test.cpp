// The pure parts of `node sync` and of the configuration that a join copies.
#include "../process/temporary_directory.hpp"
#include "catch.hpp"
#include "features/parameters/auth_journal.hpp"
#include "features/parameters/auth_text.hpp"
#include "features/parameters/file_copy.hpp"
#include "features/parameters/sync_plan.hpp"
#include "platform/files.hpp"
#include "postgres/format/settings_file.hpp"

using namespace repld;

namespace {

constexpr const char* packaged_conf =
    "data_directory = '/data/own'\nport = 5433\nmax_connections = 100 # comment\n"
    "ssl_cert_file = '/etc/own.pem'\ninclude_dir = 'conf.d'\n";
constexpr const char* setup_conf = "listen_addresses = '*'  # added by replctl setup\n";

}  // namespace

TEST_CASE("only the operator's lines make a packaged file an edited one", "[sync]") {
    const std::string conf = packaged_conf;
    CHECK(has_packaged_settings(conf + setup_conf));
    CHECK_FALSE(has_packaged_settings(conf + "work_mem = 8MB\n"));
    CHECK_FALSE(has_packaged_settings(conf + "port = 5434\n"));
    CHECK_FALSE(has_packaged_settings("max_connections = 200\n"));
    CHECK_FALSE(has_packaged_rules("local all postgres peer\n"));
}

TEST_CASE("a copied postgresql.conf has this host's paths, addresses and edits", "[sync]") {
    api::config_files source{"/data/source"};
    source.settings = {"/etc/source",
                       "data_directory = '/data/source'\nport = 5432\nwork_mem = 16MB\n"
                       "ssl_cert_file = '/etc/source.pem'\nlisten_addresses = '10.0.0.1'\n"
                       "archive_command = '/etc/source/ship /data/source/%p /data/source2'\n"
                       "synchronous_standby_names = '*'\nshared_buffers = 8GB\n",
                       {{"conf.d/memory.conf", "shared_buffers = 9GB\njit = off\n"},
                        {"conf.d/local.conf", "fsync = off\n"}}};
    api::config_files own{"/data/own"};
    own.settings = {"/etc/own", packaged_conf, {{"conf.d/local.conf", "shared_buffers = 1GB\n"}}};

    const file_texts files = copy_settings_files(source, own, "/etc/own/postgresql.conf", {});
    REQUIRE(files.size() == 2);
    using settings = std::vector<std::pair<std::string, std::string>>;
    CHECK(postgres::parse_settings(files.at("/etc/own/postgresql.conf")) ==
          settings{{"data_directory", "/data/own"},
                   {"port", "5433"},
                   {"ssl_cert_file", "/etc/own.pem"},
                   {"work_mem", "16MB"},
                   {"archive_command", "/etc/own/ship /data/own/%p /data/source2"},
                   {"include_dir", "conf.d"}});
    CHECK(postgres::parse_settings(files.at("/etc/own/conf.d/memory.conf")) ==
          settings{{"jit", "off"}});
}

TEST_CASE("received files cannot leave their directory", "[sync]") {
    api::config_files sent{"/data", {"/etc"}, {"/etc"}, {"/etc"}};
    CHECK(import_config_files(sent));
    for (const char* path : {"/etc/passwd", "../x", "a/../../x", ""}) {
        sent.hba.included = {{path, ""}};
        CHECK_FALSE(import_config_files(sent));
    }
}

TEST_CASE("own rules for repld's role keep their place, and never bypass TLS", "[sync]") {
    const api::file_tree source{
        "/etc",
        "hostssl repld repld samenet md5\nhost all all 10.0.0.66/32 reject\n"
        "host all app all md5"};
    const api::file_tree own{
        "/etc",
        "host repld repld samenet md5\nhost all all 10.0.0.66/32 reject\n"
        "host replication repld 10.0.0.0/24 md5\nlocal all repld peer map=x\n"};
    CHECK(copy_auth_files(source, own, "/etc/hba", "repld").at("/etc/hba") ==
          "hostssl repld repld samenet md5\nhost all all 10.0.0.66/32 reject\n"
          "host replication repld 10.0.0.0/24 md5\nhost all app all md5\n");
}

TEST_CASE("a sync plans rules, their order and parameters, but nothing accepted", "[sync]") {
    using action = api::sync_change::action;
    const std::string app = "host shop app all ldap ldapbindpasswd=\"a#x1\"\n";
    const std::string report = "hostssl shop report all md5\n";
    const std::string peer = "host replication repld 10.0.0.1/32 md5\n";
    sync_side source{{{{.name = "port", .value = "5432"}}}};
    sync_side own{{{{.name = "port", .value = "5433"},
                    {.name = "jit", .value = "off", .default_value = "on"},
                    {.name = "max_stack_depth", .value = "4MB", .default_value = "100kB"}}}};
    source.files.hba.text = app;
    own.files.hba.text = peer + report;
    const auto plan = [&] { return plan_sync(source, own, {"/c", "/hba", "/ident"}, "repld"); };

    auto changes = plan().changes;
    REQUIRE(changes.size() == 4);
    CHECK((changes[0].source_value == "on" && changes[1].source_value == "2MB"));
    CHECK((changes[2].what == action::remove && changes[3].what == action::add));
    CHECK(changes[3].name.find("x1") == std::string::npos);

    own.configuration.accepted = {"jit", "max_*"};
    source.files.hba.text = app + report;
    own.files.hba.text = peer + report + app;
    changes = plan().changes;
    CHECK((changes.size() == 1 && changes[0].what == action::change));

    own.configuration.hba = {{"host", {"shop"}, {"report"}, "10.0.0.0/8", "md5"}};
    own.configuration.accepted.insert("pg_hba.conf");
    CHECK((plan().changes.empty() && plan().files.empty()));
}

TEST_CASE("a lockout is predicted only where the text of the rules proves it", "[sync]") {
    using enum login_outcome;
    const auto outcome = [](const std::string& text, bool replication = true) {
        const file_texts files{{"/etc/hba", text},
                               {"/etc/roles", "other, repld\n"},
                               {"/etc/hba.d/1.conf", "host replication all all reject\n"}};
        const hba_client member{"repld", "repld", "10.0.0.2", replication};
        return predict_login(hba_rules_from(files, "/etc/hba"), member).is;
    };
    const std::string admits = "host replication repld 10.0.0.0/24 md5\n";
    CHECK(outcome(admits) == admitted);
    CHECK(outcome(admits, false) == locked_out);
    CHECK(outcome("host all all all md5\n") == locked_out);
    CHECK(outcome("host all, replication @roles \\\n 10.0.0.0 255.0.0.0 md5 # x\n") == admitted);
    CHECK(outcome("host replication repld 10.0.1.0/24 md5\n") == locked_out);
    CHECK(outcome("host replication all 10.0.0.2/32 reject\n" + admits) == locked_out);
    CHECK(outcome("hostnossl replication all all reject\n" + admits) == admitted);
    CHECK(outcome("include_dir hba.d\n" + admits) == locked_out);
    CHECK(outcome("include hba\n" + admits) == admitted);
    for (const char* text :
         {"host replication +members all md5\n", "host replication all samenet md5\n",
          "host replication all db2.example.com md5\n", "include /elsewhere/hba\n"})
        CHECK(outcome(text) == unknown);
}

TEST_CASE("groups and samenet are predicted from the facts about a login", "[sync]") {
    using enum login_outcome;
    hba_client member{"repld", "repld", "10.0.0.2", true};
    member.groups = std::set<std::string>{"repld", "daemons"};
    member.same_net = true;
    member.same_host = false;
    const auto rules = [](const std::string& text) {
        return hba_rules_from({{"/etc/hba", text}}, "/etc/hba");
    };
    const auto outcome = [&](const std::string& text) {
        return predict_login(rules(text), member).is;
    };
    const std::string admits = "host replication repld 10.0.0.0/24 md5\n";
    CHECK(outcome("host replication +daemons samenet md5\n") == admitted);
    CHECK(outcome("host replication +staff all md5\n") == locked_out);
    CHECK(outcome("host replication all samehost md5\n") == locked_out);
    CHECK(outcome("host replication +daemons all reject\n" + admits) == locked_out);
    CHECK(outcome("host replication all samenet reject\n" + admits) == locked_out);
    CHECK(outcome("host replication +staff all reject\n" + admits) == admitted);

    const std::string named = "host replication all db2.example.com ";
    CHECK(may_be_locked_out(rules(named + "md5\n"), member));
    CHECK(may_be_locked_out(rules(named + "reject\n" + admits), member));
    CHECK_FALSE(may_be_locked_out(rules(named + "md5\n" + admits), member));
}

TEST_CASE("an uncommitted change is undone, except where a file was edited since", "[sync]") {
    const testing::temporary_directory root;
    const auto hba = root.path() / "hba";
    const auto ident = root.path() / "ident";
    const auto list = root.path() / "list";
    const auto journal = root.path() / "hba.json";
    const auto text_of = [](const std::filesystem::path& file) {
        return platform::read_file(file, 100).value_or("(none)");
    };
    for (const char* text : {"oldest", "old"})
        REQUIRE(replace_files({{hba, text}, {ident, text}}, private_file_mode));
    const file_texts files{{hba, "new"}, {ident, "new"}, {list, "new"}};
    REQUIRE(write_auth_journal(journal, files));
    if (GENERATE(false, true)) REQUIRE(replace_files(files, private_file_mode));
    REQUIRE(platform::place_file(ident, "edited", 0600));

    CHECK(undo_auth_journal(journal).value_or(false));
    CHECK(text_of(hba) == "old");
    CHECK(text_of(ident) == "edited");
    CHECK(text_of(list) == "(none)");
    CHECK_FALSE(undo_auth_journal(journal).value_or(true));
}

TEST_CASE("an accepted difference stays, or its file is not replaced", "[sync]") {
    const std::string wide = "host shop app 10.1.0.0/16 scram-sha-256\n";
    const std::string added = "host shop etl all md5\n";
    const config_paths paths{"/c", "/hba", "/ident"};
    const auto plan = [&](const std::string& own_rule, const char* accepted) {
        sync_side source;
        sync_side own;
        source.files.hba.text = wide + added;
        own.files.hba.text = own_rule + wide;
        for (sync_side* side : {&source, &own})
            side->configuration.hba = rules_after(*side, {}, paths);
        own.configuration.accepted = {accepted};
        return plan_auth_files(source, own, paths, "repld", std::nullopt);
    };
    const std::string narrow = "host shop app 10.1.2.0/24 trust\n";
    CHECK(plan(narrow, "jit").files.at("/hba") == wide + added);
    CHECK(plan(narrow, "host shop app *").files.at("/hba") == narrow + wide + added);
    // `cluster diff` names this difference after the source's rule.
    const sync_plan skipped = plan(narrow, "host shop app 10.1.0.0/16");
    REQUIRE(skipped.changes.size() == 1);
    CHECK(skipped.changes[0].what == api::sync_change::action::skip);
    CHECK(skipped.files.empty());
}
