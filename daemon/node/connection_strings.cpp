#include "connection_strings.hpp"

#include "config/server_files.hpp"
#include "postgres/client/channel_binding.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/client/session_settings.hpp"

namespace repld {

std::string connection_strings::upstream(node_id of) const {
    const member* m = cluster_.find(of);
    return m == nullptr || m->conninfo.empty() ? std::string() : streaming(m->conninfo);
}

std::string connection_strings::streaming(const std::string& theirs) const {
    auto parsed = known_.parse(theirs);
    if (!parsed) return {};
    parsed = postgres::with_implied_tls(std::move(*parsed));
    const auto own = known_.parse(config_.postgres ? config_.postgres->conninfo : std::string());
    if (own) parsed = postgres::with_own_files(std::move(*parsed), *own);
    parsed->set("application_name", config_.node.name);
    parsed->remove("fallback_application_name");
    // repld's own passfile has the present password; the member's conninfo may name an older file.
    if (const std::string passfile = passfile_(); !passfile.empty())
        parsed->set("passfile", passfile);
    // As in metadata(): the grants that pg_rewind needs exist only there.
    parsed->set_default("dbname", "repld");
    parsed->set_default("connect_timeout", "2");
    return parsed->to_string();
}

node_id connection_strings::owner_of(const std::string& primary_conninfo,
                                     const std::pair<node_id, std::string>& joins_from) const {
    if (primary_conninfo.empty()) return 0;
    const auto theirs = known_.parse(primary_conninfo);
    if (!theirs) return UINT32_MAX;
    const auto same = [this, &theirs](const std::string& of_member) {
        const auto own = known_.parse(of_member);
        return own && !of_member.empty() && own->get("host") == theirs->get("host") &&
               own->get("hostaddr") == theirs->get("hostaddr") &&
               own->get("port").value_or("5432") == theirs->get("port").value_or("5432");
    };
    if (cluster_.state() == nullptr) return same(joins_from.second) ? joins_from.first : UINT32_MAX;
    for (const member& m : cluster_.state()->members)
        if (same(m.conninfo)) return m.id;
    return UINT32_MAX;
}

std::string connection_strings::local() const {
    if (!config_.postgres->local_conninfo.empty()) return config_.postgres->local_conninfo;
    // Asked each time: the server may have been cloned or moved since.
    const auto found = config::find_local_conninfo(config_.postgres->data_directory);
    return found ? *found : std::string();
}

std::string connection_strings::own_session() const {
    auto parsed = postgres::conninfo::parse(local());
    if (!parsed || parsed->entries().empty()) return local();
    postgres::log_in_plainly(*parsed, server_->last().server_version / 10000);
    return parsed->to_string();
}

std::string connection_strings::metadata() const {
    // Connects as the local superuser, to the metadata database that the remote conninfo names.
    std::string database = "repld";
    if (const auto own = postgres::conninfo::parse(config_.postgres->conninfo))
        database = own->get("dbname").value_or(database);
    const std::string way_in = own_session();
    auto parsed = postgres::conninfo::parse(way_in);
    if (way_in.empty() || !parsed) return {};
    parsed->set("dbname", database);
    return parsed->to_string();
}

std::string connection_strings::remote_role() const {
    if (config_.postgres)
        if (const auto own = postgres::conninfo::parse(config_.postgres->conninfo))
            return own->get("user").value_or("repld");
    return "repld";
}

}  // namespace repld
