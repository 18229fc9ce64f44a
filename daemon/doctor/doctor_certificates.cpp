// The certificates with which the daemons prove themselves, where there are any, and the cluster
// key beside them.
#include <algorithm>
#include <utility>

#include "checks/server_facts.hpp"
#include "doctor/doctor_checks.hpp"
#include "security/certificates.hpp"

namespace repld {

using json = nlohmann::json;
using verdict = doctor_finding::verdict;

namespace {

std::string time_left(double seconds) {
    const std::pair<double, const char*> units[] = {{24 * 3600, " days"}, {3600, " hours"}};
    for (const auto& [unit, name] : units)
        if (seconds >= 2 * unit)
            return std::to_string(static_cast<long long>(seconds / unit)) + name;
    return std::to_string(static_cast<long long>(seconds / 60)) + " minutes";
}

std::string names_of(const cluster_state& state, const json& ids) {
    std::string list;
    for (const json& id : ids) {
        const member* m = id.is_number_integer() ? state.find(id.get<node_id>()) : nullptr;
        if (m != nullptr) list += (list.empty() ? "" : ", ") + m->name;
    }
    return list;
}

doctor_finding judge_end(const member& m, const json& own) {
    const double left = number_in(own, "ends_in_seconds").value_or(0);
    const double life = number_in(own, "lifetime_seconds").value_or(0);
    const std::string renew =
        "Renew " + text_in(own, "file") + ", or the authority's. repld takes the new one by itself";
    if (left <= 0)
        return {m.id, "certificate", verdict::problem, "has ended on " + text_in(own, "ends"),
                renew + ". Until then only members that know this one accept it."};
    doctor_finding f{m.id, "certificate", verdict::ok,
                     "ends in " + time_left(left) + ", on " + text_in(own, "ends")};
    if (left > renewal_notice(life)) return f;
    f.is = verdict::warning;
    f.hint = renew + "; after its end only members that know this one accept it.";
    return f;
}

}  // namespace

std::vector<doctor_finding> examine_certificates(const doctor_view& view) {
    std::vector<doctor_finding> found;
    const auto has_one = [](const auto& told) {
        return !text_in(told.second.proofs, "ends").empty();
    };
    if (std::none_of(view.told.begin(), view.told.end(), has_one)) return found;
    bool key_needed = false;
    json holders = json::array();
    for (const member& m : view.state->members) {
        const auto told = view.told.find(m.id);
        if (told == view.told.end()) {
            key_needed = true;  // as far as one can know
            continue;
        }
        const json& own = told->second.proofs;
        if (flag_in(own, "has_key")) holders.push_back(m.id);
        const std::string by_key = names_of(*view.state, member_of(own, "linked_by_key"));
        const bool ended = number_in(own, "ends_in_seconds").value_or(0) <= 0;
        key_needed = key_needed || !has_one(*told) || !by_key.empty() || ended;
        if (!has_one(*told)) {
            found.push_back({m.id, "certificate", verdict::warning,
                             "there is none, and its links need the cluster key",
                             "Set peer.ca_file, peer.cert_file and peer.private_key_file there."});
            continue;
        }
        found.push_back(judge_end(m, own));
        const bool all_have = std::all_of(view.told.begin(), view.told.end(), has_one);
        if (!by_key.empty() && all_have)
            found.push_back(
                {m.id, "certificate", verdict::warning,
                 "links to " + by_key + " were made with the cluster key",
                 "The log of either side says which certificate was refused; after that "
                 "was mended, restart one of the two daemons."});
    }
    if (key_needed || holders.empty()) return found;
    found.push_back({0, "cluster key", verdict::ok,
                     "not needed any more, and still accepted by " +
                         names_of(*view.state, holders) + ": remove the file there"});
    return found;
}

}  // namespace repld
