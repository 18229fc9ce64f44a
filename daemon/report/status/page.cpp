#include "report/status/page.hpp"

#include <array>
#include <string>
#include <string_view>

#include <openssl/sha.h>

#include "protocol/base64.hpp"
#include "report/status/page_text.hpp"

namespace repld {

namespace {

// As a Content-Security-Policy names the only script, or style, that may be used.
std::string hash_of_element(std::string_view tag) {
    const std::string opened = "<" + std::string(tag) + ">";
    const std::size_t begin = page_text.find(opened) + opened.size();
    const std::size_t end = page_text.find("</" + std::string(tag) + ">", begin);
    const std::string content(page_text.substr(begin, end - begin));
    std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
    SHA256(reinterpret_cast<const unsigned char*>(content.data()), content.size(), digest.data());
    return "'sha256-" + protocol::to_base64(std::string(digest.begin(), digest.end())) + "'";
}

}  // namespace

bool wants_page(const net::http_request& request) {
    return request.path == "/" && request.accept.find("text/html") != std::string::npos;
}

void put_page(net::http_answer& answer) {
    static const std::string policy =
        "default-src 'none'; connect-src 'self'; script-src " + hash_of_element("script") +
        "; style-src " + hash_of_element("style") +
        "; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
    answer.content_type = "text/html; charset=utf-8";
    answer.content_security_policy = policy;
    answer.body = page_text;
}

}  // namespace repld
