#include "core/node/entry.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

namespace repld {

entry::entry(const node_config& config, outbox& out, standing& role, own_server& postgres,
             others& heard, voter& votes, identity& identity, leader& leader)
    : config_(config),
      out_(out),
      durable_(out.durable()),
      standing_(role),
      postgres_(postgres),
      server_(postgres.seen()),
      others_(heard),
      voter_(votes),
      identity_(identity),
      leader_(leader) {}

// Another cluster starts without anything of the previous one.
void entry::forget_cluster() {
    identity_.leave_cluster();
    voter_.start_over();
    others_.forget();
    standing_.forget_failovers();
    standing_.follow();
}

void entry::enter(const std::string& cluster, std::uint64_t system_identifier) {
    durable_state& kept = out_.change();
    kept.cluster = cluster;
    kept.written.reset();
    kept.confirmed = {};
    kept.flushed = {};
    kept.repairs.reset();
    kept.origin = {0, 0, kept.system_identifier == system_identifier ? kept.origin.shown : 0};
    kept.system_identifier = system_identifier;
}

void entry::request(std::uint64_t id, const create_cluster& r) {
    if (durable_.in_cluster() && !durable_.has_left())
        return out_.put(reply{
            id, error{errc::refused,
                      fmt::format("this node is already in cluster \"{}\"", durable_.cluster)}});
    if (identity_.is_copy() || config_.role != node_role::data ||
        server_.state != server_state::primary)
        return out_.put(
            reply{id, error{errc::refused, "cannot create a cluster here",
                            "This must be a data node with PostgreSQL running as a primary."}});
    if (durable_.must_rename(r.cluster))
        return out_.put(reply{
            id,
            error{
                errc::refused, fmt::format("this node has left cluster \"{}\"", r.cluster),
                "Two clusters with the same name and system identifier could not be distinguished.",
                "Give the new cluster another name: replctl cluster create --name NAME."}});
    // R51: former members may still remember the ballots of a cluster with this name.
    const term_number term = durable_.has_left() && durable_.cluster == r.cluster
                                 ? std::max(durable_.own_term, durable_.promise.to.term) + 1
                                 : 1;
    if (durable_.has_left()) forget_cluster();
    enter(r.cluster, r.system_identifier);
    cluster_state value;
    value.cluster = r.cluster;
    value.system_identifier = r.system_identifier;
    value.version = 1;
    value.leader = config_.id;
    value.members = {r.self};
    value.voters = {config_.id};
    value.settings = r.settings;
    value.timelines = {{r.position.timeline, 0, lsn{}, {term, config_.id}}};
    leader_.found(id, std::move(value));
}

void entry::request(std::uint64_t id, const enter_cluster& r) {
    const bool same =
        durable_.cluster == r.cluster && durable_.system_identifier == r.system_identifier;
    if (durable_.in_cluster() && !same && !durable_.has_left())
        return out_.put(reply{
            id, error{errc::refused,
                      fmt::format("this node is already in cluster \"{}\"", durable_.cluster)}});
    if (durable_.is_dissolved() || (!same && durable_.has_left())) forget_cluster();
    enter(r.cluster, r.system_identifier);
    if (auto& other = out_.change().other_era) other->era.erase(unknown_era);
    postgres_.leave_old_era();
    postgres_.join(r.origin);
    out_.when_durable(out_.write(), reply{id, {}});
}

}  // namespace repld
