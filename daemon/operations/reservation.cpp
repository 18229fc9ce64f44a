#include "operations/reservation.hpp"

#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <algorithm>

#include "api/names.hpp"
#include "async/delay.hpp"
#include "core/spans.hpp"
#include "platform/boottime.hpp"
#include "platform/files.hpp"
#include "platform/host.hpp"
#include "process/proc_table.hpp"
#include "report/whatif/stop_survey.hpp"

namespace repld {

namespace {

constexpr duration reservation_disk_limit = std::chrono::seconds(5);
constexpr duration reservation_claim_limit = std::chrono::seconds(6);
constexpr duration reservation_claim_interval = std::chrono::milliseconds(100);
constexpr std::chrono::hours reservation_max{24};
constexpr std::size_t reservation_bytes_max = 4096;

// For a run directory that outlasts a boot, as in a container. That also keeps its host's boot ID,
// but each of its starts has a new first process.
std::string current_boot() {
    return fmt::format("{}/{}", platform::boot_id().value_or(""),
                       process::start_ticks(1).value_or(0));
}

api::reply<api::ok_to_stop_response> refuse_stop(api::ok_to_stop_response response,
                                                 const stop_verdict& verdict) {
    response.reasons = verdict.obstacles;
    response.reason = verdict.reason();
    response.text = fmt::format("node \"{}\" may not go down now", response.node);
    return {std::move(response), {}, api::exit_code_of(errc::refused)};
}

}  // namespace

std::filesystem::path host_reservation::file() const {
    return node_.host.config.paths.run / "reservation.json";
}

duration host_reservation::time_left() const {
    if (!held_ || held_->boot != boot_) return duration::zero();
    return std::max<duration>(held_->until - platform::boot_now().time_since_epoch(), {});
}

api::reservation_response host_reservation::describe() const {
    // Until the file is read, there may be a reservation.
    api::reservation_response own{.claims = claims_.use_count() > 1 || !loaded_};
    if (const duration left = time_left(); left > duration::zero()) {
        own.held_by = held_->by;
        own.seconds_left = std::chrono::ceil<std::chrono::seconds>(left).count();
    }
    return own;
}

task<void> host_reservation::load() {
    boot_ = current_boot();
    std::function<result<std::string>()> read = [path = file()] {
        return platform::read_file(path, reservation_bytes_max);
    };
    const auto text = co_await node_.host.disk.run(std::move(read), reservation_disk_limit);
    loaded_ = true;
    if (!text) co_return;
    auto record = api::decode_stored<reservation_record>(
        *text, fmt::format("ignoring \"{}\"", file().string()));
    if (record)
        held_ = std::move(*record);
    else
        node_.events.log.warning(to_string(record.error()));
}

void host_reservation::show() {
    std::vector<diagnostic> notices;
    if (const duration left = time_left(); left > duration::zero()) {
        notices.push_back(api::diagnose(
            std::nullopt, cause_id::reservation,
            fmt::format("{} has reserved its turn to go down, so no other host may", held_->by)));
        job_.wake(left);
    }
    node_.events.health.set("reservation", std::move(notices));
}

task<result<void>> host_reservation::store(std::optional<reservation_record> record) {
    const std::string text =
        record ? api::encode(*record).dump(-1, ' ', false, json::error_handler_t::replace) : "";
    std::function<result<void>()> write = [path = file(), text] {
        return text.empty() ? platform::remove_file_durably(path)
                            : platform::write_file_durably(path, text, S_IRUSR | S_IWUSR);
    };
    const auto written = co_await node_.host.disk.run(std::move(write), reservation_disk_limit);
    if (!written)
        co_return error{errc::refused, "could not store the reservation", written.error().message,
                        "Check the directory paths.run. --dry-run answers without one."};
    held_ = std::move(record);
    show();
    node_.peers.publish_status();
    co_return result<void>();
}

task<stop_verdict> host_reservation::await_turn(bool wants_turn, std::shared_ptr<void>& claim) {
    const node_id self = node_.cluster.id();
    const boot_time deadline = platform::boot_now() + reservation_claim_limit;
    for (;;) {
        const stop_facts facts = co_await survey_stop_facts(node_.cluster, node_.peers);
        stop_verdict verdict = judge_stop(facts, self, stop_kind::shutdown);
        if (!verdict.obstacles.empty() || !wants_turn) co_return verdict;
        const auto rival = std::ranges::find_if(
            facts.reservations, [](const auto& each) { return each.second.claims; });
        if (rival == facts.reservations.end()) {
            // Only a survey that began after the claim proves that nobody else has one.
            if (claim) co_return verdict;
            claim = claims_;
            continue;
        }
        if (rival->first < self) claim.reset();
        if (platform::boot_now() >= deadline) {
            const std::string name = facts.state().find(rival->first) != nullptr
                                         ? facts.state().find(rival->first)->name
                                         : std::to_string(rival->first);
            verdict.obstacles.push_back({api::stop_reason::reserved, name,
                                         fmt::format("\"{}\" is asking at the same time", name),
                                         "Try again."});
            co_return verdict;
        }
        co_await async::delay(reservation_claim_interval);
    }
}

task<host_reservation::answer> host_reservation::release(bool dry_run, std::string by) {
    api::ok_to_stop_response response{.node = node_.cluster.own_member().name, .dry_run = dry_run};
    if (time_left() == duration::zero()) {
        response.text = fmt::format("node \"{}\" has no reservation", response.node);
        co_return response;
    }
    response.text = fmt::format("{} the reservation of node \"{}\"",
                                dry_run ? "would release" : "released", response.node);
    if (dry_run) co_return response;
    const auto removed = co_await store(std::nullopt);
    if (!removed) co_return removed.error();
    node_.events.record({severity::info, "node_released", response.text, {{"by", by}}});
    co_return response;
}

task<host_reservation::answer> host_reservation::run(api::ok_to_stop_request request,
                                                     request_context call) {
    cluster_service& cluster = node_.cluster;
    if (request.reserve < std::chrono::seconds(1) || request.reserve > reservation_max)
        co_return error{errc::usage, "--for must be between 1s and 1d"};
    const member* const found = request.node.empty()
                                    ? cluster.find(cluster.id())
                                    : member_called(*cluster.state(), request.node);
    if (found == nullptr) co_return no_such_member(*cluster.state(), request.node);
    const member target = *found;
    api::ok_to_stop_response response{.node = target.name, .dry_run = request.dry_run};
    if (target.id != cluster.id()) {
        if (node_.peers.is_linked(target.id) || request.release)
            co_return co_await node_.peers.forward(target.id, request, call);
        const stop_verdict unknown{
            {{api::stop_reason::unreachable, std::nullopt, "its repld is not reachable",
              "Check the host and its network."}}};
        co_return refuse_stop(std::move(response), unknown);
    }
    const auto is_loaded = [this] { return loaded_; };
    const bool loaded =
        co_await cluster.changes.until(is_loaded, platform::boot_now() + reservation_disk_limit);
    if (!loaded) co_return error{errc::timed_out, "could not read the reservation in time"};
    if (request.release) co_return co_await release(request.dry_run, call.by);

    std::shared_ptr<void> claim;
    const stop_verdict verdict = co_await await_turn(!request.dry_run, claim);
    if (!verdict.obstacles.empty()) co_return refuse_stop(std::move(response), verdict);
    response.ok = true;
    response.text = fmt::format("node \"{}\" may go down", target.name);
    if (const member* successor = cluster.find(verdict.successor)) {
        response.successor = successor->name;
        response.text += fmt::format("; \"{}\" will take over", successor->name);
    }
    if (request.dry_run) co_return response;
    const auto now =
        std::chrono::ceil<std::chrono::milliseconds>(platform::boot_now().time_since_epoch());
    const reservation_record record{boot_, now + request.reserve, call.by};
    const auto stored = co_await store(record);
    if (!stored) co_return stored.error();
    response.reserved_seconds = request.reserve.count();
    response.text += fmt::format("; reserved for {}, or until the host has rebooted",
                                 describe_duration(request.reserve));
    node_.events.record({severity::info, "node_reserved", response.text, {{"by", call.by}}});
    co_return response;
}

void host_reservation::add_commands(command_table& table) {
    table.add<api::ok_to_stop_request>(&host_reservation::run, this);
    table.add<api::reservation_request>([this] { return describe(); });
}

void host_reservation::add_jobs(scheduler& jobs) {
    job_ = jobs.add({.name = "reservation",
                     .runs_in = situation::any,
                     .prepare = [this] { return load(); },
                     .run = at_once([this] { show(); })});
}

}  // namespace repld
