#include "postgres/server/server.hpp"

#include "postgres/server/server_state.hpp"

namespace repld::postgres {

std::string slot_name(node_id id) {
    return "repld_" + std::to_string(id);
}

local_server::local_server(asio::any_io_executor executor, server_settings settings)
    : state_(std::make_shared<state>(std::move(executor), std::move(settings))) {}

local_server::~local_server() {
    state_->death.stop();
    state_->stream_end.stop();
    state_->file_events.stop();
}

const server_settings& local_server::settings() const noexcept {
    return state_->settings;
}

task<result<std::string>> local_server::query_value(std::string sql, duration limit) {
    const auto held = state_;
    auto rows = co_await held->statement_until(std::move(sql), platform::boot_now() + limit);
    if (!rows) co_return std::move(rows).error();
    co_return rows->at(0, std::size_t{0}).value_or("");
}

task<result<void>> local_server::check_login(duration limit) {
    const auto held = state_;
    co_return co_await held->link.check_login(limit);
}

void local_server::watch(std::function<void()> on_death) {
    state_->death.on_death = std::move(on_death);
}

void local_server::watch_files(std::function<void()> on_change) {
    state_->stream_end.on_death = on_change;
    state_->file_events.on_change = std::move(on_change);
}

bool local_server::sees_files() const noexcept {
    return state_->file_events.is_armed();
}

void local_server::move_to(std::filesystem::path data_directory,
                           server_settings::service_commands service) {
    state_->settings.data_directory = std::move(data_directory);
    state_->settings.service = std::move(service);
    state_->config_file.clear();
    state_->file_events.stop();
    state_->link.forget_version();
}

task<result<void>> local_server::on_disk(std::function<result<void>()> work, duration limit) {
    const auto held = state_;
    co_return co_await held->copying.run(std::move(work), limit);
}

task<result<void>> local_server::finish_disk_work(duration limit) {
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + limit;
    for (async::disk_worker* worker : {&held->disk, &held->copying}) {
        std::function<result<void>()> nothing = [] { return result<void>(); };
        auto reached = co_await worker->run(std::move(nothing), until(deadline));
        if (!reached) co_return reached;
    }
    co_return result<void>{};
}

task<result<void>> local_server::checkpoint(duration limit) {
    const auto held = state_;
    const boot_time deadline = platform::boot_now() + limit;
    auto where = co_await held->link.target(deadline);
    if (!where) co_return std::move(where).error();
    auto opened = co_await connection::open(where->to_string(), limit);
    if (!opened) co_return std::move(opened).error();
    auto done = co_await (*opened)->query_simple("CHECKPOINT", until(deadline));
    if (!done) co_return std::move(done).error();
    co_return result<void>{};
}

}  // namespace repld::postgres
