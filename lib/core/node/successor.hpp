// Switchover (R38), at the node that is to lead. And at the others, which make room for the next
// leader when the old primary has ended, here and after a crash.
#pragma once

#include <optional>

#include "core/node/eligibility.hpp"

namespace repld {

class successor {
public:
    successor(outbox& out, standing& role, const own_server& postgres, const others& heard,
              voter& votes, const leaving& leaving, const eligibility& eligibility);

    void hear(const envelope& from, const handover_question& m);
    // After each look at the own server.
    void look();
    // The old primary's release or consent. Precondition: it ends the lease that this node had
    // granted.
    void hear(const release& m);
    void hear(const envelope& from, const postmaster_lost& m);
    // A leader has closed its ballot in favour of this node. It counts once.
    [[nodiscard]] bool has_consent() const { return now_ < consented_until_; }
    [[nodiscard]] bool take_consent();

    // A candidate has asked this node, which would promise.
    void expect_prepare() { expected_ = true; }

    // The primary that this node streams from is stopped for good, and another node is to lead.
    [[nodiscard]] bool makes_room() const;
    void freeze();

private:
    // A question to which the answer is not yes yet.
    struct open_question {
        node_id by = 0;
        handover_question question{};
        boot_time until{};
    };

    [[nodiscard]] handover_answer answer_to(const handover_question& m) const;
    [[nodiscard]] bool is_handed_over() const;
    [[nodiscard]] bool is_released() const;
    [[nodiscard]] bool is_ending() const;

    outbox& out_;
    const boot_time& now_;
    const durable_state& durable_;
    standing& standing_;
    const server_observation& server_;
    const std::optional<contact>& leader_;
    voter& voter_;
    const leaving& leaving_;
    const eligibility& eligibility_;

    std::optional<open_question> asked_;
    std::uint64_t received_ = 0;    // the plan whose shutdown checkpoint this node has
    boot_time consented_until_{};   // a leader has closed its ballot in favour of this node
    boot_time released_until_{};    // a leader has closed its ballot lately
    bool expected_ = false;         // a prepare, since then
    std::optional<ballot> ending_;  // its leader's server has died
    boot_time not_before_{};        // of the next early freeze
};

}  // namespace repld
