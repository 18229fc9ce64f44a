#include "features/security/retired_keys.hpp"

#include <algorithm>

#include "api/codec.hpp"
#include "api/fields.hpp"
#include "core/previous_release.hpp"

namespace repld {

namespace {

struct former_member_notice {
    era_id era{};
    std::string leader{};
    std::string address{};
    value_mark mark{};
    node_set members{};

    void fields(auto& field) {
        API_FIELDS(era, leader, address, members);
        field.required("term", mark.under.term);
        field.required("elected", mark.under.node);
        field.required("version", mark.version);
    }
};

bool was_declared_lost(const durable_state& own, const net::hello& host) {
    const cluster_state* state = own.state();
    return state != nullptr && state->forced &&
           std::ranges::count(state->forced->lost, host.identity, &member::identity) > 0;
}

}  // namespace

net::json notice_for_former_members(const durable_state& own) {
    const cluster_state* state = own.state();
    if (state == nullptr || own.has_left()) return nullptr;
    former_member_notice notice{.era = state->era(), .mark = {own.accepted->under, state->version}};
    for (const member& m : state->members) notice.members.insert(m.id);
    if (const member* leader = state->find(state->leader)) {
        notice.leader = leader->name;
        notice.address = leader->address;
    }
    return api::encode(notice);
}

std::optional<cluster_continued> read_notice(const durable_state& own, const net::hello& sender,
                                             bool key_is_retired) {
    if (sender.notice.is_null() || sender.client || own.state() == nullptr ||
        sender.cluster != own.cluster ||
        sender.system_identifier != std::to_string(own.system_identifier))
        return std::nullopt;
    const auto notice = api::decode<former_member_notice>(sender.notice);
    if (!notice) return std::nullopt;
    // A removed host must not be able to stop the cluster. The exception is the rival side of a
    // forced quorum (R41), which has no other key in common with this one.
    if (key_is_retired && (!was_declared_lost(own, sender) || includes(own.era(), notice->era)))
        return std::nullopt;
    return cluster_continued{
        {notice->era, notice->leader, notice->address}, notice->mark, notice->members};
}

error retired_key_refusal() {
    return {errc::refused, "the cluster key of this connection has been retired",
            "The cluster has replaced its key. A host with the old one has to join again, with a "
            "token from \"replctl cluster token\".",
            "If that host was removed for good, stop repld there."};
}

error retired_key_refusal(const durable_state& own, const net::hello& caller) {
    error why = retired_key_refusal();
    // [previous release] It reads no notice, but stops for this kind of refusal.
    if (caller.program_version.starts_with(previous_release::name) &&
        was_declared_lost(own, caller))
        why.kind = error_kind::declared_lost;
    return why;
}

}  // namespace repld
