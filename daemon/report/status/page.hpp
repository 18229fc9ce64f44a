// The status page: one self-contained file. It polls this node's /cluster, /config, /failover and
// /events, and inserts the responses as plain text. Pure.
#pragma once

#include "net/http_message.hpp"

namespace repld {

// True for a browser that opens a page; load balancers and programs ask for no HTML.
[[nodiscard]] bool wants_page(const net::http_request& request);

// Gives `answer` the page as its body; its status stays.
void put_page(net::http_answer& answer);

}  // namespace repld
