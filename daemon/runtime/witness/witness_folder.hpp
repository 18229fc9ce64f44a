// The witnesses of many clusters in one process. Each *.yaml of a folder configures one, as a
// repld.yaml of its own would. Each is a whole node with its own state, key, socket and limits; the
// nodes share the event loop, some threads and the peer port.
//
// A witness that cannot start is the trouble of its cluster alone: the reason is in the log,
// replctl gets it as an answer, and the file is tried again.
#pragma once

#include <filesystem>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "async/asio.hpp"
#include "async/disk_worker.hpp"
#include "async/worker_threads.hpp"
#include "core/result.hpp"
#include "net/shared_port.hpp"
#include "runtime/shared_process.hpp"
#include "witness_files.hpp"

namespace repld {

// An empty folder is none of witnesses: Docker makes one where the file to be mounted is missing.
// To a member it is a mistake like any other in its repld.yaml. Blocks on the disk.
[[nodiscard]] bool is_witness_folder(const std::filesystem::path& path);

// Event loop only.
class witness_folder {
public:
    witness_folder(asio::io_context& loop, std::filesystem::path folder, std::string machine_id,
                   std::string version);
    ~witness_folder();
    witness_folder(const witness_folder&) = delete;
    witness_folder& operator=(const witness_folder&) = delete;

    // Starts the witnesses. Returns when each was tried, or after ten seconds: a disk that hangs
    // holds up its own clusters only.
    task<void> start();
    // Looks for new files, and tries again those that failed, until leave().
    task<void> run();
    // Every witness reads its file again.
    void reload();
    // Ends the witnesses, and then the loop.
    task<void> leave(std::string why);
    // When the loop has ended. Afterwards no thread posts to it.
    void stop();

private:
    struct place;  // of one file
    using place_ptr = std::shared_ptr<place>;
    struct known_port {
        std::unique_ptr<net::shared_port> port{};
        result<void> taken{};
        boot_time tried{};
    };

    task<void> look();
    task<void> open(place_ptr one);
    task<void> begin(place_ptr one, opened_witness opened);
    void excuse(place& one, const std::filesystem::path& run, const error& why);
    result<void> listen(net::peer_mesh& mesh, const config::peer_section& own);
    void complain(const std::string& about, std::string& told, const error& why);
    [[nodiscard]] bool any_opens() const;
    [[nodiscard]] bool any_runs() const;

    asio::io_context& loop_;
    const std::filesystem::path folder_;
    const std::string machine_id_;
    const std::string program_version_;
    const std::shared_ptr<process_logs> logs_ = std::make_shared<process_logs>();
    const std::shared_ptr<async::worker_threads> store_threads_;
    shared_process shared_;
    async::disk_worker disk_;
    std::map<std::string, known_port> ports_;  // by address
    std::map<std::filesystem::path, place_ptr> places_;
    asio::steady_timer look_timer_;
    asio::steady_timer end_timer_;
    std::string trouble_;
    bool started_ = false;
    bool leaving_ = false;
};

}  // namespace repld
