#include "features/parameters/sync_sides.hpp"

#include <spdlog/fmt/fmt.h>

#include "features/parameters/diff.hpp"
#include "features/parameters/node_configuration.hpp"

namespace repld {

namespace {

constexpr duration side_limit = std::chrono::seconds(10);

}  // namespace

std::shared_ptr<void> files_lock::take(const node_services& node) {
    if (is_taken() || node.cluster.state()->switchover || node.host.upgrading() ||
        !node.server->doing().empty())
        return nullptr;
    auto held = std::make_shared<bool>();
    holder_ = held;
    return held;
}

task<result<own_side>> read_own_side(node_services node) {
    postgres::local_server& server = node.server->instance();
    auto configuration = co_await collect_configuration(node, false, side_limit);
    if (!configuration) co_return configuration.error();
    auto paths = co_await find_config_paths(server);
    if (!paths) co_return paths.error();
    auto files =
        co_await server.read_disk(async::job(read_config_files, *paths), config_file_limit);
    if (!files) co_return files.error();
    files->data_directory = server.settings().data_directory.string();
    co_return own_side{{std::move(*configuration), std::move(*files)}, std::move(*paths)};
}

task<result<sync_side>> fetch_side(node_services node, node_id source) {
    const std::string name = node.cluster.quoted_name(source);
    const auto failure = [&name](const auto& reply) {
        return error{errc::refused, fmt::format("could not read the configuration of {}: {}", name,
                                                why_unavailable(reply, reply.error()))};
    };
    const api::configuration_request ask_configuration;
    const auto configuration = co_await node.peers.call(source, ask_configuration, side_limit);
    if (!configuration) co_return failure(configuration);
    if (!configuration->hba_error.empty())
        co_return error{errc::refused, fmt::format("{} of pg_hba.conf on {} is invalid",
                                                   configuration->hba_error, name)};
    const api::config_files_request ask_files;
    const auto sent = co_await node.peers.call(source, ask_files, side_limit);
    if (!sent) co_return failure(sent);
    auto files = import_config_files(*sent);
    if (!files) co_return files.error();
    co_return sync_side{*configuration, std::move(*files)};
}

}  // namespace repld
