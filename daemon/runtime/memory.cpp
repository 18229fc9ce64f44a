#include "runtime/memory.hpp"

#include <malloc.h>

#include <chrono>

namespace repld {
namespace {

constexpr duration heap_trim_interval = std::chrono::seconds(2);
constexpr int heap_slack_bytes = 1 << 20;

// Takes microseconds unless there is something to return.
task<void> trim_heap(node_services services) {
    if (services.host.disk.is_busy()) co_return;
    static_cast<void>(
        co_await services.host.disk.run(async::job(::malloc_trim, 0U), heap_trim_interval));
}

}  // namespace

void add_memory_job(scheduler& jobs, const node_services& services) {
    // malloc_trim() does not shorten the heaps of other threads. free() does, above this threshold,
    // which glibc would otherwise raise to twice the largest block that it has seen.
    // NOLINTBEGIN(concurrency-mt-unsafe): glibc locks the arena
    ::mallopt(M_TRIM_THRESHOLD, heap_slack_bytes);
    ::mallopt(M_MMAP_THRESHOLD, heap_slack_bytes);
    // NOLINTEND(concurrency-mt-unsafe)
    jobs.add({.name = "memory",
              .runs_in = situation::any,
              .interval = every(heap_trim_interval),
              .runs_at_start = false,
              .run = std::bind_front(trim_heap, services)});
}

}  // namespace repld
