// Keeps this node's fitness verdict current. A standby compares itself with a copy of the primary's
// configuration, so the verdict outlives that primary. Event loop only.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "api/parameters.hpp"
#include "core/fitness.hpp"
#include "features/parameters/pending_restart.hpp"
#include "node/scheduler.hpp"
#include "node/services.hpp"

namespace repld {

// Stored as "fitness.json" in the state directory while the node is unfit.
struct fitness_record {
    static constexpr int current_version = 1;

    int version = current_version;
    std::string primary{};  // the name of the node that `reference` is from
    api::node_configuration reference{};
    std::vector<api::difference> reasons{};

    void fields(auto& field) {
        field.required("version", version);
        field.required("primary", primary);
        field.required("reference", reference);
        field.required("reasons", reasons);
    }
};

class fitness_watch {
public:
    explicit fitness_watch(const node_services& node) : node_(node) {}

    // Precondition: this is a data node.
    void add_jobs(scheduler& jobs);
    // Restores the verdict of the previous daemon.
    task<void> load();

    // A primary is unfit while it has defects that it had as a standby, and otherwise unknown.
    [[nodiscard]] fitness verdict() const { return verdict_; }
    // Adds this node's configuration stamp, its pending restart, and why its verdict is unknown.
    void describe(node_status& status) const;

private:
    task<void> round();
    task<result<void>> assess(bool refresh);
    task<result<void>> fetch_reference(const api::node_configuration& own);
    task<void> note_failure(error why);
    task<void> set_verdict(fitness verdict);
    task<void> follow_role();
    // The reasons of an unfit node that is the primary or could become it.
    [[nodiscard]] std::vector<diagnostic> problems() const;
    [[nodiscard]] std::filesystem::path file() const;

    const node_services node_;
    scheduler::handle job_;
    fitness verdict_ = fitness::unknown;
    std::optional<fitness_record> record_;
    std::string stored_;  // the content of the file; empty: there is none

    // A stamp changes when a server is started or reloaded, or its pg_hba.conf is edited.
    std::string stamp_;
    std::string assessed_stamp_;
    std::string reference_stamp_;
    boot_time assessment_due_{};
    boot_time reference_due_{};
    boot_time retry_at_{};
    bool failed_ = false;  // the last assessment
    std::string why_unknown_;
    pending_restart_watch pending_restart_;
};

}  // namespace repld
