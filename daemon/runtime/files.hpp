// The files that a start of this daemon needs. They are checked while it runs, so that people hear
// of a mistake before the next start. A member keeps copies of the last good files and starts with
// those if necessary.
#pragma once

#include <filesystem>
#include <functional>
#include <vector>

#include "async/asio.hpp"
#include "config/host_config.hpp"
#include "core/result.hpp"
#include "host_files.hpp"
#include "node/scheduler.hpp"

namespace repld {

class http_host;
class local_node;
class secrets_writer;

class file_watch {
public:
    // `all`: the troubles of this host, those of these files included.
    file_watch(local_node& here, http_host& http, secrets_writer& secrets,
               std::function<std::vector<diagnostic>()> all);
    void add_jobs(scheduler& jobs);
    void soon() { job_.wake(); }
    // Reads the changed configuration.
    task<void> reload(std::filesystem::path file);
    [[nodiscard]] const std::vector<diagnostic>& troubles() const { return troubles_; }
    // The section `node` of the last valid repld.yaml, whether or not it was reloaded.
    [[nodiscard]] const config::node_section& stated() const { return stated_; }

private:
    task<void> check();
    task<result<files_found>> look(bool keep);
    void take(const result<config::host_config>& fresh);
    task<void> take_proofs(files_found& found);

    local_node& here_;
    http_host& http_;
    secrets_writer& secrets_;
    std::function<std::vector<diagnostic>()> all_;
    scheduler::handle job_;
    std::string kept_as_;  // what the copies are of
    std::vector<diagnostic> logged_;
    std::vector<diagnostic> troubles_;
    config::node_section stated_;
};

}  // namespace repld
