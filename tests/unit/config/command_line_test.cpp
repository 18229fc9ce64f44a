#include "config/command_line.hpp"

#include "catch.hpp"

using namespace repld;
using namespace repld::config;

using words = std::vector<std::string>;

TEST_CASE("a command line has the words that a shell would find") {
    const auto split = [](const char* line) {
        const auto found = split_command(line);
        return found ? *found : words{found.error().message};
    };
    CHECK(split("/bin/a  b\tc") == words{"/bin/a", "b", "c"});
    CHECK(split("a \"b c\" 'd \"e\\' f\\ g ''") == words{"a", "b c", "d \"e\\", "f g", ""});
    CHECK(split("a --x=\"1 2\"3 \"\\\"\\n\"") == words{"a", "--x=1 23", "\"\\n"});
    CHECK(split("a $HOME * > b; c") == words{"a", "$HOME", "*", ">", "b;", "c"});
    CHECK(split("a 'b") == words{"expected a command with balanced quotes, but a ' is not closed"});
    CHECK(split(" ") == words{"expected a command"});
}

TEST_CASE("a placeholder stands for a value, %% for a percent sign") {
    const auto fill = [](std::string_view word) {
        return fill_placeholders(word, [](char letter) { return std::string("<") + letter + ">"; });
    };
    CHECK(fill("%n-%e 100%% %") == "<n>-<e> 100% %");
    CHECK(fill("%%n") == "%n");
}

TEST_CASE("a shell is given variables, whatever the quotes around a placeholder") {
    CHECK(for_shell("a %n \"x %d\" 'y %e' 5%% > /f") ==
          "a \"${REPLD_NODE}\" \"x ${REPLD_DETAILS}\" 'y '\"${REPLD_EVENT}\"'' 5% > /f");
    CHECK(for_shell("a \\\" %n \\'") == "a \\\" \"${REPLD_NODE}\" \\'");
}

TEST_CASE("the command of a hook is judged") {
    CHECK(accept_hook("a %n %e %s \"%t\" \"%d\" %p %c %a %%", false));
    CHECK_FALSE(accept_hook("a %x", false));
    CHECK_FALSE(accept_hook("a %x", true));
    CHECK_FALSE(accept_hook("a \"b", false));
    CHECK(accept_hook("sh -c 'echo \"$1\"' hook %d", false));
    for (const bool by_shell : {false, true}) {
        CHECK_FALSE(accept_hook("sudo /bin/bash -c 'echo %d'", by_shell));
        CHECK_FALSE(accept_hook("bash -lc 'echo %d'", by_shell));
        CHECK_FALSE(accept_hook("bash -l -c 'echo %d'", by_shell));
        CHECK_FALSE(accept_hook("su - postgres -c 'echo %d'", by_shell));
    }
    CHECK(accept_hook("echo %d | mail root", true));
}
