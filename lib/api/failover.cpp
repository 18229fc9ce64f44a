#include "api/failover.hpp"

#include <spdlog/fmt/fmt.h>

#include "api/status.hpp"

namespace repld::api {

std::optional<std::string> remedy_command(const remedy& found) {
    using step = remedy::step;
    switch (found.what) {
        case step::none:
        case step::wait:
        case step::no_usable_data:
        case step::join: return std::nullopt;
        case step::resume: return "replctl cluster resume";
        case step::resume_by_force: return "replctl cluster resume --force";
        case step::promote: return "replctl standby promote";
        case step::promote_by_force: return "replctl standby promote --force";
        case step::accept_data_loss: return "replctl standby promote --accept-data-loss";
        case step::force_quorum: break;
    }
    std::string command = "replctl cluster force-quorum";
    for (const node_id id : found.lost)
        command += fmt::format(
            " --lost {}", found.newest ? name_or_id(found.newest->value, id) : fmt::to_string(id));
    return command;
}

}  // namespace repld::api
