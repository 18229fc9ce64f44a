#include "core/admission.hpp"

#include "core/plain_text.hpp"

namespace repld {

namespace {

constexpr std::size_t location_bytes_max = 63;
constexpr std::size_t conninfo_bytes_max = 4096;
constexpr std::size_t address_bytes_max = 300;

// `before`: the entry that the cluster has for this member. Texts that stay the same are not judged
// again.
std::optional<error> unfit_text(const member& added, const member& before) {
    const auto refused = [](std::string what, const std::string& text, std::string expected) {
        return error{errc::refused, std::move(what) + " \"" + escaped(text) + "\" is not allowed",
                     std::move(expected)};
    };
    if (added.name.empty() || (added.name != before.name && !is_plain_name(added.name)))
        return refused(
            "node name", added.name,
            "A name has 1 to 63 letters, digits, \"_\", \"-\" and \".\", and begins with "
            "a letter or digit.");
    const std::string expected =
        "It is too long, or has control characters or others that cannot be seen.";
    const auto unfit = [](const std::string& text, const std::string& known, std::size_t most) {
        return text != known && (text.size() > most || !is_plain_text(text));
    };
    if (unfit(added.location, before.location, location_bytes_max))
        return refused("location", added.location, expected);
    if (unfit(added.address, before.address, address_bytes_max))
        return refused("address", added.address, expected);
    if (unfit(added.conninfo, before.conninfo, conninfo_bytes_max))
        return refused("connection string", added.conninfo, expected);
    if (unfit(added.machine_id, before.machine_id, address_bytes_max))
        return refused("machine id", added.machine_id, expected);
    return std::nullopt;
}

bool takes_place_of(const member& known, const member& added) {
    if (known.id == added.id && known.identity == added.identity) return false;  // itself, again
    return known.id == added.id || known.name == added.name || known.address == added.address;
}

}  // namespace

std::optional<error> membership_conflict(const cluster_state& state, const member& added) {
    const member* before = state.find(added.id);
    const bool again = before != nullptr && before->identity == added.identity;
    if (auto unfit = unfit_text(added, again ? *before : member{})) return unfit;
    for (const member& known : state.members) {
        if (!takes_place_of(known, added)) continue;
        // Members that have swapped addresses are updated one at a time. The leader has checked who
        // answers at this one.
        if (again && known.name != added.name) continue;
        const std::string owner = "It belongs to node \"" + known.name + "\" (id " +
                                  std::to_string(known.id) + ") at " + known.address + ".";
        const std::string way_out =
            " If that host is gone for good and this one takes its place, add --replace-member.";
        if (known.id == added.id)
            return error{errc::refused, "node id " + std::to_string(added.id) + " is already taken",
                         owner, "Give this host another node.id in its repld.yaml." + way_out};
        if (known.name == added.name)
            return error{errc::refused, "node name \"" + added.name + "\" is already taken", owner,
                         "Give this host another node.name in its repld.yaml." + way_out};
        return error{errc::refused, "address " + added.address + " is already taken", owner,
                     "Set peer.advertise to this host's own address." + way_out};
    }
    if (!again && state.members.size() >= members_most)
        return error{errc::refused,
                     "the cluster has " + std::to_string(state.members.size()) + " members already",
                     "It can have " + std::to_string(members_most) + "."};
    return std::nullopt;
}

const member* predecessor_of(const cluster_state& state, const member& added) {
    const member* found = nullptr;
    for (const member& known : state.members) {
        if (!takes_place_of(known, added)) continue;
        if (found != nullptr) return nullptr;
        found = &known;
    }
    return found;
}

}  // namespace repld
