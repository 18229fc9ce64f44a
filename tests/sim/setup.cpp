// The hosts of a schedule, and a cluster made of them the way people make one: created on host 1,
// joined by the others.
#include "world.hpp"

namespace repld::sim {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr std::uint64_t system_identifier = 4711;
constexpr duration set_up_limit = seconds(12);

}  // namespace

void world::build_hosts() {
    bool rolled_back = false;
    for (const fault& f : what_.faults)
        rolled_back |=
            f.kind == fault_kind::state_rolled_back || f.kind == fault_kind::host_restored;
    for (std::size_t i = 0; i < what_.hosts.size() && i < machines_max; ++i) {
        hosts_.emplace_back();
        host& h = hosts_.back();
        h.index = static_cast<std::uint8_t>(i);
        h.id = static_cast<node_id>(i + 1);
        h.name = "n" + std::to_string(h.id);
        h.machine_id = "machine-" + std::to_string(h.id);
        h.setup = what_.hosts[i];
        h.chance = random_stream(seed_of(what_.seed, purpose::host, i));
        h.client = random_stream(seed_of(what_.seed, purpose::client, i));
        h.disk.content.id = h.id;
        h.disk.content.identity = 1000 + h.id;
        h.disk.content.machine_id = h.machine_id;
        if (rolled_back) h.disk.history.push_back({{}, h.disk.content, h.pg});
        // Clocks of different hosts have nothing in common.
        h.clock =
            host_clock({}, boot_time{seconds(5000 * h.id)},
                       std::chrono::hours(24 * 365 * static_cast<int>(h.id)), h.setup.rate_ppm);
        h.observe_interval = h.chance.between(milliseconds(200), milliseconds(400));
        for (const fault& f : what_.faults)
            if (f.kind == fault_kind::fence_command && f.a == h.id) h.has_fence_command = true;
        h.guard.alive = what_.guard && h.setup.data;
    }
}

member world::member_of(const host& h) const {
    member m;
    m.id = h.id;
    m.identity = 1000 + h.id;
    m.machine_id = h.machine_id;
    m.name = h.name;
    m.role = h.setup.data ? node_role::data : node_role::witness;
    m.address = "10.0.0." + std::to_string(h.id) + ":7432";
    m.conninfo = h.setup.data ? "host=10.0.0." + std::to_string(h.id) : std::string();
    m.priority = h.setup.priority;
    m.location = h.setup.location;
    return m;
}

void world::start_hosts() {
    host& first = hosts_.front();
    first.pg.is = condition::primary;
    first.pg.was_primary = true;
    first.pg.place = {0, lsn{0x3000000}};
    first.joined = true;
    for (host& h : hosts_) start_daemon(h);
    push(happening::client_writes, milliseconds(5), 0, 0, first.pg.serial);
    begins_to_archive(first);
    push(happening::archives, milliseconds(10), 0, 0, first.pg.serial);
    loop(now_ + milliseconds(20));
}

void world::make_cluster() {
    const host& first = hosts_.front();
    operation create;
    create.what = create_cluster{"main", system_identifier, member_of(first), what_.settings,
                                 wal_.position(first.pg.place)};
    create.at = first.id;
    create.tries_max = 3;
    create.given_at = now_;
    ask(std::move(create));
    for (const host& h : hosts_) {
        if (h.index == 0 || !h.setup.member) continue;
        operation join;
        join.what = add_member{member_of(h)};
        join.clones = static_cast<std::uint8_t>(h.index + 1);
        join.tries_max = 20;
        join.given_at = now_;
        ask(std::move(join), milliseconds(20 * h.index));
    }
    const duration limit = now_ + set_up_limit;
    std::optional<std::string> why = "it was not looked at";
    while (!ended_ && why && now_ < limit) {
        loop(now_ + milliseconds(50));
        why = why_not_healthy();
        for (const operation& o : operations_)
            if (!o.answered && !why) why = "a request is not answered yet";
    }
    if (!ended_ && why) {
        find(checker::p5_not_healed, "the cluster could not be set up: " + *why);
        ended_ = true;
    }
}

}  // namespace repld::sim
