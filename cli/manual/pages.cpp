#include "manual/pages.hpp"

#include <algorithm>
#include <cctype>
#include <map>
#include <string>
#include <string_view>

#include <spdlog/fmt/fmt.h>

#include "config/host_config.hpp"
#include "core/settings.hpp"
#include "core/strings.hpp"

namespace repld::manual {
namespace {

// Text as man pages want it: man(7) macros, every character that troff would take for its own
// escaped. Pure.

class page {
public:
    // `name` in lower case, `date` as 2026-01-31.
    page(const std::string& name, int section, const std::string& date, const std::string& source);

    void heading(std::string_view text);     // a section: "OPTIONS"
    void subheading(std::string_view text);  // within one
    void paragraph(std::string_view text);
    void entry(std::string_view term, std::string_view text);  // a term in bold, its text indented
    void literal(std::string_view text);                       // lines as they are

    [[nodiscard]] const std::string& text() const noexcept { return text_; }

private:
    void line(std::string_view text);

    std::string text_{};
    bool fresh_ = true;  // right behind a heading, where no paragraph has to be opened
};

// Text for the inside of a line, of which nothing is taken for a request or an escape.
std::string escaped(std::string_view text) {
    std::string out;
    for (const char c : text) {
        if (c == '\\')
            out += "\\e";
        else if (c == '-')
            out += "\\-";
        else if (c == '`')
            out += "\\(ga";
        else if (c == '\'')
            out += "\\(aq";
        else if (c == '^')
            out += "\\(ha";
        else if (c == '~')
            out += "\\(ti";
        else
            out += c;
    }
    return out;
}

page::page(const std::string& name, int section, const std::string& date,
           const std::string& source) {
    text_ = ".TH \"" + escaped(to_upper(name)) + "\" " + std::to_string(section) + " \"" + date +
            "\" \"" + source + "\" \"repld\"\n";
}

// A line that begins with a dot would be a request.
void page::line(std::string_view text) {
    if (!text.empty() && text.front() == '.') text_ += "\\&";
    text_ += escaped(text) + "\n";
}

void page::heading(std::string_view text) {
    text_ += ".SH \"" + escaped(text) + "\"\n";
    fresh_ = true;
}

void page::subheading(std::string_view text) {
    text_ += ".SS \"" + escaped(text) + "\"\n";
    fresh_ = true;
}

void page::paragraph(std::string_view text) {
    if (text.empty()) return;
    if (!fresh_) text_ += ".PP\n";
    fresh_ = false;
    line(text);
}

void page::entry(std::string_view term, std::string_view text) {
    text_ += ".TP\n\\fB" + escaped(term) + "\\fR\n";
    line(text);
    fresh_ = false;
}

void page::literal(std::string_view text) {
    if (!fresh_) text_ += ".PP\n";
    text_ += ".nf\n";
    while (!text.empty()) {
        const auto end = text.find('\n');
        line(text.substr(0, end));
        text.remove_prefix(end == std::string_view::npos ? text.size() : end + 1);
    }
    text_ += ".fi\n";
    fresh_ = false;
}

std::string synopsis(const command& c) {
    std::string text = "replctl " + c.path;
    bool options = false;
    for (const auto& o : c.options) options = options || !o.argument;
    if (options) text += " [OPTIONS]";
    for (const auto& o : c.options)
        if (o.argument) text += o.required ? " " + o.names[0] : " [" + o.names[0] + "]";
    return text;
}

void add_command(page& p, const command& c) {
    if (!c.commands.empty()) {
        for (const auto& sub : c.commands) add_command(p, sub);
        return;
    }
    p.subheading("replctl " + c.path);
    p.literal(synopsis(c));
    p.paragraph(c.text);
    for (const auto& o : c.options)
        if (o.names.back() != "--help") p.entry(spelled(o), o.text);
    if (c.example.empty()) return;
    p.paragraph("Example:");
    p.literal(c.example);
}

// "Usage: /somewhere/repld [OPTIONS]" without the place from which the build called it.
std::string usage_of(const std::string& line, const std::string& name) {
    const auto at = line.find(name + " ");
    return at == std::string::npos ? line : line.substr(at);
}

struct described {
    std::string summary{};
    std::string usage{};
    std::vector<std::pair<std::string, std::string>> options{};
    std::string example{};
};

// The forms of both programs: two blanks, the option, two blanks or a new line, its text.
void take_option(const std::string& line, described& to) {
    const std::string text(trimmed(line));
    const bool continues = line.find_first_not_of(' ') > 4;
    if (continues) {
        if (to.options.empty()) return;
        auto& last = to.options.back().second;
        last += (last.empty() ? "" : " ") + text;
        return;
    }
    const auto gap = text.find("  ");
    to.options.emplace_back(text.substr(0, gap),
                            gap == std::string::npos ? "" : trimmed(text.substr(gap)));
}

described read_help(const std::string& name, const std::string& help) {
    described out;
    bool example = false;
    for (const auto& line : split_lines(help)) {
        if (line.starts_with("Usage:"))
            out.usage = usage_of(line, name);
        else if (line.starts_with("Example:"))
            example = true;
        else if (example)
            out.example.append(out.example.empty() ? "" : "\n").append(trimmed(line));
        else if (out.usage.empty() && !line.empty())
            out.summary += (out.summary.empty() ? "" : " ") + line;
        else if (line.starts_with("  "))
            take_option(line, out);
    }
    if (out.summary.starts_with(name + ": ")) out.summary.erase(0, name.size() + 2);
    return out;
}

struct key_text {
    std::string key{};      // dotted
    std::string example{};  // the value in the file
    std::string text{};
};

// One line of the example file: how deep it is set in, whether it is commented out, its content.
struct file_line {
    std::size_t depth = 0;
    std::string key{};  // empty: a comment in words, or an empty line
    std::string value{};
    std::string text{};  // the comment
};

file_line read_line(std::string_view line) {
    file_line out;
    const auto start = line.find_first_not_of(' ');
    if (start == std::string_view::npos) return out;
    std::string_view rest = line.substr(start);
    const bool commented = rest.front() == '#';
    out.depth = start;
    if (commented) {
        rest.remove_prefix(1);
        const auto gap = std::min(rest.find_first_not_of(' '), rest.size());
        // "# key" stands where "key" would; further indentation means a deeper level.
        if (gap > 0) out.depth += gap - 1;
        rest.remove_prefix(gap);
    }
    const auto colon = rest.find(':');
    const std::string_view word = rest.substr(0, colon);
    const bool is_key =
        colon != std::string_view::npos && !word.empty() &&
        std::all_of(
            word.begin(), word.end(),
            [](char c) { return std::islower(static_cast<unsigned char>(c)) != 0 || c == '_'; }) &&
        (colon + 1 == rest.size() || rest[colon + 1] == ' ');
    if (!is_key) {
        out.text = trimmed(rest);
        return out;
    }
    out.key = word;
    const std::string_view after = rest.substr(colon + 1);
    const auto comment = after.find(" # ");
    out.value = trimmed(after.substr(0, comment));
    if (comment != std::string_view::npos) out.text = trimmed(after.substr(comment + 3));
    return out;
}

// The keys in the order of the file. A comment belongs to the key that it stands behind or above.
std::vector<key_text> read_keys(const std::string& file) {
    std::vector<key_text> keys;
    std::vector<std::pair<std::size_t, std::string>> above;  // the sections around the line
    std::string words;
    for (const std::string& source : split_lines(file)) {
        const auto line = read_line(source);
        if (line.key.empty()) {
            words = line.text.empty() ? "" : words + (words.empty() ? "" : " ") + line.text;
            continue;
        }
        while (!above.empty() && above.back().first >= line.depth) above.pop_back();
        std::string path;
        for (const auto& [depth, name] : above) path += name + ".";
        above.emplace_back(line.depth, line.key);
        std::string text = words;
        if (!line.text.empty()) text += (text.empty() ? "" : " ") + line.text;
        keys.push_back({path + line.key, line.value, text});
        words.clear();
    }
    return keys;
}

std::map<std::string, std::string> defaults() {
    config::host_config plain;
    plain.postgres.emplace();
    std::map<std::string, std::string> values;
    for (const auto& setting : config::describe(plain)) values[setting.key] = setting.value;
    // A node has no id and no name unless somebody gives them.
    for (const char* none : {"node.id", "node.name", "peer.advertise"}) values[none].clear();
    return values;
}

}  // namespace

std::string replctl_page(const command& tree, const edition& of) {
    page p("replctl", 1, of.date, of.source);
    p.heading("NAME");
    p.paragraph("replctl - inspect and manage a repld cluster");
    p.heading("SYNOPSIS");
    p.literal("replctl [OPTIONS] COMMAND");
    p.heading("DESCRIPTION");
    p.paragraph(tree.text);
    p.paragraph(
        "Results go to stdout and everything else to stderr. Errors follow PostgreSQL's format: "
        "ERROR, DETAIL, HINT.");
    p.heading("OPTIONS");
    p.paragraph("These options can appear before or after the command:");
    for (const auto& o : tree.options) p.entry(spelled(o), o.text);
    p.heading("COMMANDS");
    for (const auto& group : tree.commands) add_command(p, group);
    p.heading("EXIT STATUS");
    p.paragraph(tree.rest);
    p.heading("ENVIRONMENT");
    p.entry("REPLD_CONFIG", "configuration file to use if --config is not given");
    p.entry("NO_COLOR", "disables colored output if set to a non-empty value");
    p.heading("FILES");
    p.entry("/etc/repld/repld.yaml", "this host's configuration; see repld.yaml(5)");
    p.heading("EXAMPLE");
    p.literal(tree.example);
    p.heading("SEE ALSO");
    p.paragraph("repld(8), repld-guard(8), repld.yaml(5)");
    return p.text();
}

std::string program_page(const std::string& name, const std::string& help, const edition& of) {
    const auto told = read_help(name, help);
    page p(name, 8, of.date, of.source);
    p.heading("NAME");
    p.paragraph(name + " - " + told.summary);
    p.heading("SYNOPSIS");
    p.literal(told.usage);
    p.heading("OPTIONS");
    for (const auto& [option, text] : told.options)
        p.entry(option, text.empty() ? "print this information and exit" : text);
    p.heading("EXAMPLE");
    p.literal(told.example);
    p.heading("SEE ALSO");
    p.paragraph(name == "repld" ? "replctl(1), repld-guard(8), repld.yaml(5)"
                                : "replctl(1), repld(8), repld.yaml(5)");
    return p.text();
}

std::string settings_page(const std::string& example_file, const edition& of) {
    page p("repld.yaml", 5, of.date, of.source);
    p.heading("NAME");
    p.paragraph("repld.yaml - host configuration and cluster settings of repld");
    p.heading("DESCRIPTION");
    p.paragraph(
        "repld and replctl read the file given by --config or $REPLD_CONFIG, by default "
        "/etc/repld/repld.yaml. An invalid file is rejected as a whole, with the line number of "
        "each error; unknown keys are errors. Use \"replctl config check\" to validate it.");
    p.heading("KEYS");
    const auto usual = defaults();
    for (const auto& key : read_keys(example_file)) {
        std::string text = key.text;
        if (!text.empty() && !text.ends_with('.')) text += ".";
        const auto found = usual.find(key.key);
        if (found != usual.end() && !found->second.empty())
            text += (text.empty() ? "" : " ") + ("Default: " + found->second + ".");
        if (!key.example.empty())
            text += fmt::format("{}Example: {}.", text.empty() ? "" : " ", key.example);
        p.entry(key.key, text.empty() ? "A section." : text);
    }
    p.heading("CLUSTER-WIDE SETTINGS");
    p.paragraph(
        "These settings are shared by all members. Change them with \"replctl cluster settings KEY "
        "VALUE\", or set initial values with \"replctl cluster create --set KEY=VALUE\". Durations "
        "and sizes require a unit: 6s, 200ms, 16MB.");
    for (const auto& row : list_settings(cluster_settings{}))
        p.entry(row.key, row.initial_value.empty()
                             ? row.meaning + "."
                             : fmt::format("{}. Default: {}.", row.meaning, row.initial_value));
    p.heading("EXAMPLE");
    p.literal(example_file);
    p.heading("SEE ALSO");
    p.paragraph("repld(8), replctl(1), repld-guard(8)");
    return p.text();
}

}  // namespace repld::manual
