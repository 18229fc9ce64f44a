#include "api/names.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

namespace repld {

const member* member_called(const cluster_state& s, const std::string& name) {
    if (const member* m = s.find(name)) return m;
    const bool number =
        !name.empty() && name.size() < 10 &&
        std::all_of(name.begin(), name.end(), [](char c) { return c >= '0' && c <= '9'; });
    return number ? s.find(static_cast<node_id>(std::stoul(name))) : nullptr;
}

error no_such_member(const cluster_state& s, const std::string& name) {
    std::vector<std::string> names;
    for (const member& m : s.members) names.push_back(m.name);
    return {errc::usage, fmt::format("there is no node \"{}\"", name),
            fmt::format("The nodes of this cluster are: {}.", fmt::join(names, ", "))};
}

result<node_id> upstream_called(const cluster_state& s, const std::string& name) {
    if (name == "primary") return node_id{0};
    const member* found = member_called(s, name);
    if (found == nullptr) return no_such_member(s, name);
    return found->id;
}

}  // namespace repld
