#include "import/conf_line.hpp"

#include "catch.hpp"

using namespace repld::import;

namespace {

struct reading {
    const char* line;
    const char* key;
    const char* value;
};

}  // namespace

TEST_CASE("a line is read as repmgr 5 reads it") {
    for (const auto& [line, key, value] : {
             reading{"node_id=1", "node_id", "1"},
             reading{"  Node_Name = node1 # comment", "Node_Name", "node1"},
             reading{"location office-2", "location", "office-2"},
             reading{"conninfo ='host=n1 user=repmgr'\r", "conninfo", "host=n1 user=repmgr"},
             reading{"a = 'it''s' ", "a", "it's"},
             reading{R"(a = 'it\'s\t\101\\'#x)", "a", "it's\tA\\"},
             reading{"a = ''", "a", ""},
             reading{"a = -1", "a", "-1"},
             reading{"a = 5s", "a", "5s"},
             reading{"a = '# no comment'", "a", "# no comment"},
             reading{"# a = 1", "", ""},
             reading{"   ", "", ""},
         }) {
        INFO(line);
        const auto read = parse_conf_line(line);
        if (std::string_view(value).find('\t') == std::string_view::npos) {
            CHECK(read.problem.empty());
        } else {
            CHECK(read.problem.find("control character") != std::string::npos);
        }
        CHECK(read.key == key);
        CHECK(read.value == value);
    }
}

TEST_CASE("what repmgr 5 refuses is refused, with what was found") {
    for (const auto& [line, key, text] : {
             reading{"conninfo=host=n1 user=x", "conninfo", "single quotes"},
             reading{"data_directory=/var/lib/x", "data_directory", "single quotes"},
             reading{"a = 'open", "a", "closing quote"},
             reading{"a = 'open\\", "a", "closing quote"},
             reading{"a =", "a", "missing value"},
             reading{"a", "a", "missing value"},
             reading{"a = 1 2", "a", "found \"2\" after the value"},
             reading{"a = b c", "a", "found \"c\" after the value"},
             reading{"= 1", "", "parameter name"},
             reading{"'a' = 1", "", "parameter name"},
             reading{"1a = 1", "", "parameter name"},
         }) {
        INFO(line);
        const auto read = parse_conf_line(line);
        CHECK(read.key == key);
        CHECK(read.problem.find(text) != std::string::npos);
    }
}
