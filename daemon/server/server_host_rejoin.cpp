// A server that comes back under the leader: by pg_rewind, by a clone, and started from the result.
#include <sys/stat.h>

#include "postgres/client/silence.hpp"
#include "server/server_host.hpp"
#include "server/task_outcome.hpp"
#include "services/limits.hpp"

namespace repld {

namespace {

// Identifies the data, to see whether they were replaced; nothing when the disk does not answer.
// Looks at a folder inside: a data directory that is a mount point stays when its contents are
// exchanged.
task<std::optional<std::pair<dev_t, ino_t>>> data_folder(postgres::local_server& server) {
    const auto seen = std::make_shared<std::pair<dev_t, ino_t>>();
    std::function<result<void>()> look = [seen,
                                          path = server.settings().data_directory / "global"] {
        struct stat folder {};
        if (::stat(path.c_str(), &folder) != 0)
            return result<void>(error{errc::io, "there is no data directory"});
        *seen = {folder.st_dev, folder.st_ino};
        return result<void>();
    };
    const auto looked = co_await server.on_disk(std::move(look), look_limit);
    if (!looked) co_return std::nullopt;
    co_return *seen;
}

}  // namespace

task<server_task_done> server_host::one(rejoin_server t) {
    tasks_.progress().doing = t.afresh ? "cloning" : "rewinding";
    const auto before = co_await data_folder(server_);
    const auto rejoined = co_await renewal_.renew(t);
    if (!rejoined) {
        // Read-only clients get the old server back, if its data may be started.
        const auto marks = co_await renewal_.marks().find();
        const bool interrupted = !marks || marks->interrupted;
        if (!interrupted) {
            const auto seen = co_await look();
            if (seen.core.state == server_state::stopped && !missing_.up_to()) {
                const auto up = co_await server_.start_as_standby(start_limit);
                if (!up && context_.log) context_.log->warning(up.error().message);
            }
        }
        server_task_done refused = failed(rejoined.error());
        // The data are untouched if no rewind has left its marker, and no clone has taken the place
        // of the old folder.
        const auto after = co_await data_folder(server_);
        const bool in_place = !t.afresh || !before || before != after;
        refused.untouched = (t.allowed != rejoin_policy::clone || !in_place) && !interrupted;
        co_return refused;
    }
    tasks_.progress().doing = "starting";
    const auto started = co_await start_from(t.upstream);
    if (!started) co_return failed(started.error());
    co_return server_task_done{0, true, *rejoined, std::nullopt};
}

task<result<void>> server_host::start_from(node_id upstream) {
    // Named: g++ 12 destroys an unnamed aggregate twice in a co_await expression.
    postgres::upstream_target from{
        postgres::with_bounded_silence(context_.upstream_conninfo(upstream)),
        postgres::slot_name(context_.self)};
    missing_.forget();
    const auto started = co_await server_.start_as_standby(start_limit, std::move(from));
    if (!started) {
        co_await missing_.learn();
        co_return started;
    }
    missing_.forget();
    // It lets clients in, so it is consistent: from now on it can be started alone.
    if (auto gone = co_await renewal_.marks().note_rewound(false); !gone) co_return gone;
    co_await look();
    co_return started;
}

}  // namespace repld
