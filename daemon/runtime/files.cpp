#include "runtime/files.hpp"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "config/kept_config.hpp"
#include "features/security/certificates.hpp"
#include "features/security/secret_changes.hpp"
#include "local_node.hpp"
#include "platform/boottime.hpp"
#include "platform/host.hpp"
#include "report/status/http_host.hpp"

namespace repld {

namespace {

constexpr duration files_interval = std::chrono::seconds(10);
// Checked more often while there are mistakes, since somebody is mending them.
constexpr duration wrong_files_interval = std::chrono::seconds(2);
// Between two nodes of one process: a thousand of them have their turn within 200 seconds.
constexpr duration files_turn = std::chrono::milliseconds(200);
// If the disk hangs, the last result stands, and a requested reload is done later.
constexpr duration files_limit = std::chrono::hours(1);

struct files_work {
    config::host_config accepted;
    std::string key;
    net::own_certificate_ptr certificate;
    bool member = false;
};

// Only members keep copies: a host without a cluster has nothing to lose by a refusal.
result<void> keep_copies(const files_work& w) {
    if (!w.member) {
        auto gone = config::forget_kept(w.accepted.paths.state);
        auto key_gone = forget_kept_key(w.accepted.paths.state);
        auto certificate_gone = keep_certificate(w.accepted.paths.state, nullptr);
        return !gone ? gone : !key_gone ? key_gone : certificate_gone;
    }
    const bool certified = !w.accepted.peer.cert_file.empty();
    auto kept = config::keep(w.accepted);
    auto key_kept = certified && w.key.empty() ? forget_kept_key(w.accepted.paths.state)
                                               : keep_key(w.accepted.paths.state, w.key);
    // If the certificate cannot be used at present, the copy of the previous one stays.
    result<void> certificate_kept;
    if (w.certificate || !certified)
        certificate_kept = keep_certificate(w.accepted.paths.state, w.certificate);
    return !kept ? kept : !key_kept ? key_kept : certificate_kept;
}

// Between half of the time and all of it: the nodes of a process start together, and a thousand
// looks at a time would hold up heartbeats.
duration shared_pause(std::size_t nodes) {
    const duration half = nodes * files_turn / 2;
    return half + half / 100 * static_cast<int>(platform::random_nonce() % 100);
}

}  // namespace

file_watch::file_watch(local_node& here, http_host& http, secrets_writer& secrets,
                       std::function<std::vector<diagnostic>()> all)
    : here_(here),
      http_(http),
      secrets_(secrets),
      all_(std::move(all)),
      stated_(here.config.node) {}

// Off the loop.
task<result<files_found>> file_watch::look(bool keep) {
    struct seen {
        files_found files;
        result<void> kept;
    };
    files_work what{here_.config, here_.proofs.secrets().key_hex(), here_.proofs.certificate(),
                    here_.is_member()};
    std::function<result<seen>()> work = [what = std::move(what), keep] {
        seen now;
        if (keep) now.kept = keep_copies(what);
        if (what.member)
            now.files = look_at_files(what.accepted, what.certificate);
        else
            now.files.certificate = load_own_certificate(what.accepted).value_or(nullptr);
        return now;
    };
    auto now = co_await here_.disk.run(std::move(work), files_limit);
    if (!now) co_return std::move(now).error();
    if (!now->kept) here_.log.warning(to_string(now->kept.error()));
    co_return std::move(now->files);
}

// Certificate and key file may change while the daemon runs. With a certificate, the key file may
// also appear or go. Links that are up stay up.
task<void> file_watch::take_proofs(files_found& found) {
    const auto& now = found.certificate;
    const auto& usable = now ? now : found.ended;
    if (usable &&
        (!here_.proofs.certificate() || usable->texts != here_.proofs.certificate()->texts)) {
        here_.proofs.use(*usable, here_.state());
        if (now)
            here_.log.info(fmt::format("now using the certificate in \"{}\", which expires on {}",
                                       now->files.certificate, now->first_to_end.end()));
        else
            here_.log.info(fmt::format("now trusting the certificate authorities in \"{}\"",
                                       usable->files.authorities));
    }
    const bool has_key = here_.proofs.secrets().key().has_value();
    if (here_.config.peer.cert_file.empty() || !here_.is_member() || found.has_key == has_key)
        co_return;
    const std::string file = here_.config.peer.key_file.string();
    node_set need_it;
    for (const auto& link : here_.mesh.links())
        if (!link.certified && here_.state()->find(link.peer) != nullptr) need_it.insert(link.peer);
    if (!found.has_key && (!now || !need_it.empty())) {
        found.troubles.push_back(
            {fmt::format(
                 "cluster key file \"{}\" is missing, and no certificate has been seen yet from {}",
                 file, quoted_names(*here_.state(), need_it)),
             "Restore the file until those nodes have certificates that this node trusts."});
        co_return;
    }
    std::function<result<void>(host_secrets&)> load = [](host_secrets& secrets) {
        return secrets.load_key();
    };
    const auto changed = co_await secrets_.make(std::move(load));
    if (changed)
        here_.log.info(
            has_key ? fmt::format("no longer accepting the cluster key: \"{}\" was removed", file)
                    : fmt::format("now accepting the cluster key in \"{}\"", file));
}

void file_watch::add_jobs(scheduler& jobs) {
    const auto interval = [this] {
        const duration pause = logged_.empty() ? files_interval : wrong_files_interval;
        return here_.shared != nullptr ? std::max(pause, shared_pause(here_.shared->nodes)) : pause;
    };
    job_ = jobs.add({.name = "host files",
                     .runs_in = situation::any,
                     .interval = interval,
                     .never_late = true,
                     .run = [this] { return check(); }});
}

task<void> file_watch::check() {
    const auto wanted = [this] {
        return here_.is_member() ? here_.state()->cluster + "\n" + here_.config.text +
                                       here_.proofs.secrets().key_hex() +
                                       (here_.proofs.certificate()
                                            ? here_.proofs.certificate()->texts.certificate +
                                                  here_.proofs.certificate()->texts.authorities +
                                                  encode_met(here_.proofs.certificate()->met)
                                            : "")
                                 : std::string("-");
    };
    const std::string now = wanted();
    auto found = co_await look(now != kept_as_);
    if (here_.stopped) co_return;
    if (found) co_await take_proofs(*found);
    const bool mended = found && !troubles_.empty() && found->troubles.empty();
    if (found) {
        kept_as_ = now;
        if (const auto& config = found->config) stated_ = config->node;
        troubles_ = std::move(found->troubles);
    }
    const auto is_of_files = [this](const diagnostic& t) {
        return std::find(troubles_.begin(), troubles_.end(), t) != troubles_.end();
    };
    const auto all = all_();
    for (const diagnostic& t : all)
        if (std::find(logged_.begin(), logged_.end(), t) == logged_.end())
            here_.log.error(is_of_files(t)
                                ? fmt::format("{}; continuing with the last valid files", t.text)
                                : t.text);
    logged_ = all;
    // A reload may have applied the corrected file already.
    if (mended && found->config && found->config->text != here_.config.text) {
        const result<config::host_config> fresh(std::move(*found->config));
        take(fresh);
    }
    if (found && wanted() != kept_as_) job_.wake();  // it became a member meanwhile
}

task<void> file_watch::reload(std::filesystem::path file) {
    std::function<result<config::host_config>()> load = [file = std::move(file)] {
        return load_meant_config(file);
    };
    const auto fresh = co_await here_.disk.run(std::move(load), files_limit);
    take(fresh);
}

void file_watch::take(const result<config::host_config>& fresh) {
    std::string wrong;
    if (!fresh)
        wrong = fresh.error().message + " " + fresh.error().detail;
    else if (here_.is_member() && fresh->node.id != here_.config.node.id)
        wrong = of_another_node(*fresh, here_.config).text;
    if (!wrong.empty()) {
        here_.log.error(fmt::format(
            "configuration was not reloaded; the previous one remains in effect: {}", wrong));
        job_.wake();  // people are told at once
        return;
    }
    here_.use_reloaded(*fresh);
    here_.log.set_level(fresh->log.level);
    http_.use(here_.config.http);
    config::host_config comparable = *fresh;
    comparable.log = here_.config.log;
    stated_ = fresh->node;
    if (here_.is_member()) {
        // No restart applies these. A difference from the cluster is reported instead, and
        // `register --force` applies the location and the priority.
        config::node_section& own = here_.config.node;
        comparable.node.name = own.name;
        own.location = stated_.location;
        own.priority = stated_.priority;
        own.states_location = stated_.states_location;
        own.states_priority = stated_.states_priority;
    }
    const std::string later = config::differences(here_.config, comparable);
    here_.log.log(
        later.empty() ? logging::level::info : logging::level::warning,
        later.empty()
            ? "configuration reloaded"
            : fmt::format("configuration reloaded; these changes require a restart of repld: {}",
                          later));
    job_.wake();  // certificates may have been renewed, too
}

}  // namespace repld
