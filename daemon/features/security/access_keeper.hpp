// R60: ends the access of removed members. The primary keeps the record of who has had the secrets
// that repld generated, and replaces a secret as soon as one of its holders is no longer a member.
// So it does not matter how a member was removed, or which node was the primary then.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "features/security/secret_commands.hpp"
#include "node/scheduler.hpp"

namespace repld {

class access_keeper {
public:
    explicit access_keeper(secret_context context) : context_(std::move(context)) {}

    void add_commands(command_table& table);
    // Precondition: a data node.
    void add_jobs(scheduler& jobs);

    // Called before a host gets the secrets or becomes a member. Waits for a rotation in progress,
    // and holds back the next one until that host has joined or given up.
    task<result<void>> expect(member joiner);
    void forget(const member& joiner);

    // What a removal does to the secrets, as steps of a command.
    [[nodiscard]] std::vector<std::string> removal_steps() const;
    // What the operator has to run for the secrets that repld does not replace.
    [[nodiscard]] std::vector<std::string> removal_advice() const;
    // After a removal, on the primary. Returns what remains to be done; nothing: access has ended.
    task<std::optional<diagnostic>> end_access();

private:
    // The job runs when this changes.
    struct circumstances {
        bool writable = false;
        timeline_id timeline = 0;
        std::optional<std::string> password{};
        std::vector<std::pair<nonce, bool>> linked{};  // by the identity of each member
        bool operator==(const circumstances&) const = default;
    };
    struct expected_host {
        member host;
        boot_time since{};
    };

    [[nodiscard]] circumstances present_circumstances() const;
    [[nodiscard]] bool is_in_charge() const;
    task<void> run();
    task<result<void>> exchange_records();
    task<result<void>> rotate();
    task<result<void>> rotate_key();
    task<result<void>> rotate_password();
    task<void> forget_idle_joiners();
    [[nodiscard]] std::optional<error> why_wait(bool needs_witnesses) const;
    [[nodiscard]] std::vector<api::secret_holder> key_holders() const;
    [[nodiscard]] std::vector<api::secret_holder> password_holders() const;
    [[nodiscard]] std::optional<diagnostic> describe(const result<void>& outcome) const;

    secret_context context_;
    scheduler::handle job_;
    circumstances seen_;
    // The members that have the primary's record, and the names of the keys that each accepts.
    std::map<nonce, api::secret_record_response> informed_;
    api::secret_record shared_;  // the record that they have
    std::map<nonce, expected_host> expected_;
    std::optional<diagnostic> finding_;
    duration pause_ = job::never;
    std::uint64_t runs_begun_ = 0;
    std::uint64_t runs_ended_ = 0;
};

}  // namespace repld
