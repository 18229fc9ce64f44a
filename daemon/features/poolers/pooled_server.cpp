#include "features/poolers/pooled_server.hpp"

#include "features/poolers/pooler.hpp"
#include "node/gather.hpp"

namespace repld {

namespace {

task<api::server_facts> collect_poolers(host_service& host) {
    api::server_facts facts;
    facts.poolers = co_await collect_pooler_facts(host);
    co_return facts;
}

}  // namespace

task<api::server_facts> collect_server_facts(host_service& host, server_service* server) {
    if (server == nullptr) co_return api::server_facts();
    std::vector<task<api::server_facts>> parts;
    parts.push_back(collect_instance_facts(host, *server));
    parts.push_back(collect_poolers(host));
    auto found = co_await all_of(std::move(parts));
    api::server_facts facts = std::move(found.front());
    facts.poolers = std::move(found.back().poolers);
    facts.pooler_count = facts.poolers.size();
    co_return facts;
}

}  // namespace repld
