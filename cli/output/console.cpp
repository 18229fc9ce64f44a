#include "output/console.hpp"

#include <cstdio>
#include <string>

#include "output/command_context.hpp"
#include "output/json_view.hpp"
#include "output/text.hpp"

namespace repld::cli {
namespace {

void write(std::FILE* stream, std::string_view text) {
    std::fwrite(text.data(), 1, text.size(), stream);
}

// Line ends stay, because a detail may list several findings; the following lines are indented.
std::string clean(std::string_view text) {
    std::string lines;
    while (true) {
        const std::size_t end = text.find('\n');
        lines += printable(text.substr(0, end));
        if (end == std::string_view::npos) return lines;
        lines += "\n        ";
        text.remove_prefix(end + 1);
    }
}

void labelled(const char* label, tint shade, std::string_view text, const console& to) {
    const std::string all = wrap_prose(label + (" " + to.in_context(clean(text))), to.width);
    write(stderr, tinted(label, shade, to.stderr_colours) +
                      all.substr(std::string_view(label).size()) + "\n");
}

}  // namespace

void console::print(std::string_view text) const {
    write(stdout, text);
}

void console::print_wrapped(std::string_view text) const {
    print(wrap_prose(in_context(text), width));
}

std::string console::in_context(std::string_view text) const {
    return with_config_file(with_node(text, node), config_file);
}

void console::notice(std::string_view text) const {
    labelled("NOTICE:", tint::none, text, *this);
}

void console::warning(std::string_view text) const {
    labelled("WARNING:", tint::doubtful, text, *this);
}

void console::remark(std::string_view text) const {
    write(stderr,
          wrap_prose(in_context(clean(text)), text.starts_with("HINT:") ? width : 0) + "\n");
}

void console::explain(std::string_view text) const {
    if (verbose) labelled("INFO:", tint::none, text, *this);
}

void console::fail(const error& e) const {
    labelled("ERROR:", tint::bad, e.message, *this);
    if (!e.detail.empty()) labelled("DETAIL:", tint::none, e.detail, *this);
    if (!e.hint.empty()) labelled("HINT:", tint::none, e.hint, *this);
    if (format != output_format::as_json) return;
    json body{{"code", to_string(e.code)}, {"message", e.message}};
    if (!e.detail.empty()) body["detail"] = e.detail;
    if (!e.hint.empty()) body["hint"] = e.hint;
    print(pretty(json{{"error", std::move(body)}}));
}

void console::print(const table& rows) const {
    print(format == output_format::as_csv ? rows.csv() : rows.text(stdout_colours, width));
}

bool console::flush() {
    return std::fflush(stdout) == 0 && std::ferror(stdout) == 0;
}

}  // namespace repld::cli
