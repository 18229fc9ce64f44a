// Whether repld can log in to this node's server, from every data node and locally. For commands
// that change its authentication files.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "api/sync.hpp"
#include "node/services.hpp"

namespace repld {

struct login_tests {
    std::map<std::string, api::probe_result> results{};  // by description
    std::map<node_id, api::logins_response> members{};   // those that took part
    std::vector<std::string> untested{};                 // a sentence for each of the others
};

// Answers api::logins_request.
[[nodiscard]] task<api::reply<api::logins_response>> test_logins(node_services node,
                                                                 api::logins_request request);
// Precondition: this is a data node.
[[nodiscard]] task<login_tests> test_all_logins(node_services node);

// Repeats the tests. Returns notices. Errors: configuration (a login has stopped working; the hint
// blames the files of `source`).
[[nodiscard]] task<result<std::vector<std::string>>> verify_logins(node_services node,
                                                                   login_tests before,
                                                                   std::string source);

}  // namespace repld
