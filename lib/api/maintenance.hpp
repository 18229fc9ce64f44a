// `node prepare-stop`.
#pragma once

#include "api/command.hpp"

namespace repld::api {

struct prepare_stop_response {
    std::string node;
    bool managed = false;  // false: that postmaster is not this node's, and nothing was done
    std::string text;

    void fields(auto& field) { API_FIELDS(node, managed, text); }
};

struct prepare_stop_request {
    static constexpr command_spec command{.name = "node prepare-stop", .needs = condition::none};
    using response = prepare_stop_response;

    std::int64_t pid = 0;  // of the postmaster that is about to be stopped
    bool host_shutdown = false;

    void fields(auto& field) {
        API_FIELDS(host_shutdown);
        field.required("pid", pid);
    }
};

}  // namespace repld::api
