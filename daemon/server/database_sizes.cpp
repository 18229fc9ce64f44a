#include "server/database_sizes.hpp"

#include <system_error>

#include "async/spawn.hpp"
#include "node/change_signal.hpp"
#include "platform/boottime.hpp"

namespace repld {

namespace fs = std::filesystem;

namespace {

constexpr duration size_holds = std::chrono::minutes(1);
constexpr duration size_limit = std::chrono::hours(1);

double sum_below(const fs::path& folder, const std::atomic<bool>& stop) {
    double bytes = 0;
    std::error_code failed;
    // Files appear and vanish meanwhile. The caller follows links to tablespaces.
    for (fs::recursive_directory_iterator it(folder, failed), end; !failed && it != end && !stop;
         it.increment(failed)) {
        std::error_code gone;
        if (!it->is_regular_file(gone)) continue;
        const auto size = it->file_size(gone);
        if (!gone) bytes += static_cast<double>(size);
    }
    return bytes;
}

}  // namespace

struct database_sizes::measure {
    std::atomic<bool> stop{false};
    bool running = false;  // this and the rest: of the event loop
    boot_time ended{};
    std::optional<double> bytes{};
    change_signal finished{};
};

double sum_of_databases(const fs::path& data_directory, const std::atomic<bool>& stop) {
    double bytes = sum_below(data_directory / "base", stop);
    std::error_code failed;
    for (fs::directory_iterator it(data_directory / "pg_tblspc", failed), end;
         !failed && it != end && !stop; it.increment(failed))
        bytes += sum_below(it->path(), stop);
    return bytes;
}

database_sizes::database_sizes(fs::path data_directory)
    : directory_(std::move(data_directory)), last_(std::make_shared<measure>()) {}

database_sizes::~database_sizes() {
    last_->stop = true;
}

// `last` outlives this object.
task<void> database_sizes::look() {
    const auto last = last_;
    std::function<result<double>()> sum = [last, directory = directory_] {
        return sum_of_databases(directory, last->stop);
    };
    const auto bytes = co_await worker_.run(std::move(sum), size_limit);
    last->running = false;
    last->ended = platform::boot_now();
    if (bytes) last->bytes = *bytes;
    last->finished.notify();
}

task<std::optional<double>> database_sizes::tell(duration patience) {
    const auto last = last_;
    const auto executor = co_await asio::this_coro::executor;
    const boot_time deadline = platform::boot_now() + patience;
    if (!last->running && (!last->bytes || platform::boot_now() - last->ended > size_holds)) {
        last->running = true;
        async::spawn(executor, look());
    }
    const auto measured = [&last] { return !last->running; };
    co_await last->finished.until(measured, deadline);
    co_return last->bytes;
}

}  // namespace repld
