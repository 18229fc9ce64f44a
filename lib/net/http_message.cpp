// The only file that includes Boost.Beast: it costs seconds of each compilation.
#include "net/http_message.hpp"

#include <optional>
#include <utility>

#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/status.hpp>

#include "core/hex.hpp"

namespace repld::net {
namespace {

namespace http = boost::beast::http;

constexpr std::string_view head_end = "\r\n\r\n";

repld::error no_request(std::string detail) {
    return repld::error{
        .code = errc::protocol, .message = "not an HTTP request", .detail = std::move(detail)};
}

// Decodes "%2F" and, in a query, "+". Anything else stays as it is.
std::string url_decoded(std::string_view text, bool plus_is_blank) {
    std::string out;
    out.reserve(text.size());
    for (std::size_t i = 0; i < text.size(); ++i) {
        if (text[i] == '%' && i + 2 < text.size()) {
            const auto high = hex_digit(text[i + 1]);
            const auto low = hex_digit(text[i + 2]);
            if (high && low) {
                out += static_cast<char>(*high * 16U + *low);
                i += 2;
                continue;
            }
        }
        out += text[i] == '+' && plus_is_blank ? ' ' : text[i];
    }
    return out;
}

void read_query(std::string_view text, std::map<std::string, std::string>& into) {
    while (!text.empty()) {
        const std::string_view one = text.substr(0, text.find('&'));
        text.remove_prefix(std::min(text.size(), one.size() + 1));
        const std::size_t equals = one.find('=');
        std::string name = url_decoded(one.substr(0, equals), true);
        if (name.empty()) continue;
        into.emplace(std::move(name), equals == std::string_view::npos
                                          ? std::string()
                                          : url_decoded(one.substr(equals + 1), true));
    }
}

}  // namespace

bool http_head_ends(std::string_view received) {
    return received.find(head_end) != std::string_view::npos;
}

result<http_request> read_http_request(std::string_view received) {
    http::request_parser<http::empty_body> parser;
    parser.header_limit(http_head_bytes_max);
    parser.eager(false);  // a body is ignored
    boost::system::error_code code;
    parser.put(boost::asio::const_buffer(received.data(), received.size()), code);
    if (code) return no_request(code.message());
    if (!parser.is_header_done()) return no_request("The header is incomplete.");
    const auto& head = parser.get();
    const std::string_view target(head.target().data(), head.target().size());
    if (target.empty() || target.front() != '/')
        return no_request("The request target is not a path.");
    const std::size_t mark = target.find('?');
    const auto accept = head[http::field::accept];
    http_request request;
    request.accept = std::string(accept.data(), accept.size());
    request.method = std::string(head.method_string().data(), head.method_string().size());
    request.path = url_decoded(target.substr(0, mark), false);
    if (request.path.size() > 1 && request.path.back() == '/') request.path.pop_back();
    if (mark != std::string_view::npos) read_query(target.substr(mark + 1), request.query);
    return request;
}

std::string http_answer_text(const http_answer& answer, std::string_view method) {
    const auto reason = http::obsolete_reason(static_cast<http::status>(answer.status));
    const bool with_body = method != "HEAD" && method != "OPTIONS";
    std::string text = "HTTP/1.1 " + std::to_string(answer.status) + " ";
    text.append(reason.data(), reason.size());
    if (answer.status == 405) text += "\r\nAllow: GET, HEAD, OPTIONS";
    if (method != "OPTIONS") text += "\r\nContent-Type: " + answer.content_type;
    if (!answer.content_security_policy.empty())
        text += "\r\nContent-Security-Policy: " + answer.content_security_policy;
    text += "\r\nContent-Length: " +
            std::to_string(method == "OPTIONS" ? std::size_t{0} : answer.body.size());
    // The state may differ at the next request.
    text += "\r\nCache-Control: no-store\r\nConnection: close\r\n\r\n";
    if (with_body) text += answer.body;
    return text;
}

}  // namespace repld::net
