// `doctor`: two programs that promote and start the same servers do not know of each other.
#include "checks/server_facts.hpp"
#include "doctor/doctor_checks.hpp"
#include "status/told_values.hpp"

namespace repld {

using json = nlohmann::json;
using verdict = doctor_finding::verdict;

namespace {

std::string names_in(const json& from, const char* key) {
    std::string names;
    if (from.is_object() && from.contains(key) && from[key].is_array())
        for (const json& name : from[key])
            if (name.is_string()) names += (names.empty() ? "" : ", ") + name.get<std::string>();
    return names;
}

// Remains of repmgr after the move to repld.
std::string left_of_repmgr(const doctor_told& told) {
    std::string left;
    const auto note = [&left](const std::string& what) {
        left += (left.empty() ? "" : "; ") + what;
    };
    if (const std::string roles = names_in(told.more, "repmgr_roles"); !roles.empty())
        note("a superuser that may log in (" + roles + ")");
    std::string slots;
    if (told.server.is_object())
        for (const json& slot : told.server.value("slots", json::array()))
            if (text_in(slot, "name").starts_with("repmgr_slot_") && !flag_in(slot, "active"))
                slots += (slots.empty() ? "" : ", ") + text_in(slot, "name");
    if (!slots.empty()) note("slots that keep WAL (" + slots + ")");
    if (flag_in(told.more, "repmgr_preloaded")) note("its library in shared_preload_libraries");
    return left;
}

}  // namespace

std::vector<doctor_finding> examine_managers(const member& m, const doctor_told& told) {
    std::vector<doctor_finding> found;
    if (const std::string running = names_in(told.host, "managers"); !running.empty())
        found.push_back({m.id, "other managers", verdict::problem,
                         running + " runs on this host and may promote or start servers too",
                         "Stop it and keep it from starting: \"systemctl disable --now\" and the "
                         "name of its unit."});
    if (const std::string left = left_of_repmgr(told); !left.empty())
        found.push_back({m.id, "other managers", verdict::warning, "left of repmgr: " + left,
                         "The last steps of \"replctl import repmgr\" remove it."});
    return found;
}

}  // namespace repld
