#include "config/yaml_tree.hpp"

#include <yaml-cpp/eventhandler.h>
#include <yaml-cpp/exceptions.h>
#include <yaml-cpp/mark.h>
#include <yaml-cpp/parser.h>

#include <algorithm>
#include <optional>
#include <sstream>
#include <string_view>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "core/plain_text.hpp"
#include "core/utf8.hpp"

namespace repld::config {

namespace {

// A mapping or list that is still open, and the key that waits for its value.
struct open_container {
    yaml_node node;
    std::optional<yaml_entry> pending{};
    bool key_unusable = false;
};

class tree_builder final : public YAML::EventHandler {
public:
    explicit tree_builder(std::vector<problem>& problems) : problems_(problems) {}

    yaml_document take() { return {std::move(root_), readable_}; }

    void OnDocumentStart(const YAML::Mark& mark) override {
        if (++documents_ == 2)
            complain(line_of(mark), "a second document (\"---\") is not allowed");
    }
    // yaml-cpp takes the end of the file for a missing closing quote, so the rest of the file would
    // silently become one value. Its only trace is the last line break, folded into a space.
    void OnDocumentEnd() override {
        if (!open_quote_) return;
        complain(*open_quote_, "the closing quote is missing, or the value ends with a space");
        readable_ = false;
    }
    void OnNull(const YAML::Mark& mark, YAML::anchor_t anchor) override {
        refuse_anchor(mark, anchor);
        yaml_node node;
        node.line = line_of(mark);
        attach(std::move(node));
    }
    void OnAlias(const YAML::Mark& mark, YAML::anchor_t) override {
        complain(line_of(mark), "aliases (\"*name\") are not supported");
        yaml_node node;
        node.line = line_of(mark);
        attach(std::move(node));
    }
    void OnScalar(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                  const std::string& value) override {
        refuse_anchor(mark, anchor);
        refuse_tag(mark, tag);
        open_quote_.reset();
        if (tag == "!" && value.ends_with(' ')) open_quote_ = line_of(mark);
        // yaml-cpp does not check UTF-8.
        if (!is_utf8(value)) {
            complain(line_of(mark), "found a byte that is not UTF-8, expected text");
            readable_ = false;
        }
        yaml_node node;
        node.type = yaml_node::kind::scalar;
        node.line = line_of(mark);
        node.text = valid_utf8(value);
        attach(std::move(node));
    }
    void OnSequenceStart(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                         YAML::EmitterStyle::value) override {
        open(yaml_node::kind::list, mark, tag, anchor);
    }
    void OnSequenceEnd() override { close(); }
    void OnMapStart(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                    YAML::EmitterStyle::value) override {
        open(yaml_node::kind::mapping, mark, tag, anchor);
    }
    void OnMapEnd() override { close(); }

private:
    static int line_of(const YAML::Mark& mark) { return mark.line + 1; }

    void complain(int line, std::string text) {
        add_problem(problems_, {line, "", std::move(text)});
    }

    void refuse_anchor(const YAML::Mark& mark, YAML::anchor_t anchor) {
        if (anchor != 0) complain(line_of(mark), "anchors (\"&name\") are not supported");
    }

    void refuse_tag(const YAML::Mark& mark, const std::string& tag) {
        // "?" is a plain node and "!" a quoted scalar: neither was written by the person.
        if (!tag.empty() && tag != "?" && tag != "!")
            complain(line_of(mark), "tags (\"!name\") are not supported");
    }

    void open(yaml_node::kind type, const YAML::Mark& mark, const std::string& tag,
              YAML::anchor_t anchor) {
        refuse_anchor(mark, anchor);
        refuse_tag(mark, tag);
        open_container next;
        next.node.type = type;
        next.node.line = line_of(mark);
        open_.push_back(std::move(next));
    }

    void close() {
        auto done = std::move(open_.back().node);
        open_.pop_back();
        attach(std::move(done));
    }

    void attach(yaml_node node) {
        if (open_.empty()) {
            if (documents_ < 2) root_ = std::move(node);
            return;
        }
        auto& parent = open_.back();
        if (parent.node.type == yaml_node::kind::list) {
            parent.node.items.push_back(std::move(node));
        } else if (!parent.pending) {
            parent.key_unusable = node.type != yaml_node::kind::scalar;
            if (parent.key_unusable) complain(node.line, "a key must be a plain word");
            parent.pending = yaml_entry{std::move(node.text), node.line, {}};
        } else {
            auto entry = std::move(*parent.pending);
            parent.pending.reset();
            entry.value = std::move(node);
            if (!parent.key_unusable) add_entry(parent.node.entries, std::move(entry));
        }
    }

    void add_entry(std::vector<yaml_entry>& entries, yaml_entry entry) {
        const auto first = std::find_if(entries.begin(), entries.end(),
                                        [&](const yaml_entry& e) { return e.key == entry.key; });
        if (first != entries.end()) {
            add_problem(problems_,
                        {entry.line, path() + entry.key,
                         fmt::format("duplicate key; first specified on line {}", first->line)});
            return;
        }
        entries.push_back(std::move(entry));
    }

    std::string path() const {
        std::string prefix;
        for (const auto& container : open_)
            if (container.pending) prefix += container.pending->key + ".";
        return prefix;
    }

    std::vector<problem>& problems_;
    std::vector<open_container> open_;
    yaml_node root_;
    int documents_ = 0;
    std::optional<int> open_quote_;  // the line of the latest scalar, if it looks unclosed
    bool readable_ = true;
};

// yaml-cpp says what its parser met, not what was typed.
std::string_view advice_for(const std::string& message) {
    if (message == YAML::ErrorMsg::MAP_VALUE || message == YAML::ErrorMsg::END_OF_MAP)
        return "; check the indentation, the quotes and the form \"key: value\" here and in the "
               "line before";
    if (message.starts_with(YAML::ErrorMsg::INVALID_ESCAPE))
        return "; found a backslash within double quotes, or a NUL byte";
    return {};
}

}  // namespace

yaml_document parse_yaml(const std::string& bytes, std::vector<problem>& problems) {
    yaml_document document;
    tree_builder builder(problems);
    try {
        std::istringstream stream(bytes);
        YAML::Parser parser(stream);
        constexpr int documents_max = 2;
        for (int i = 0; i < documents_max && parser.HandleNextDocument(builder); ++i) continue;
        document = builder.take();
    } catch (const YAML::Exception& e) {
        document.syntax_ok = false;
        const bool placed = !e.mark.is_null();
        const auto place = placed ? fmt::format(" (column {})", e.mark.column + 1) : std::string();
        add_problem(problems, {placed ? e.mark.line + 1 : 1, "",
                               fmt::format("YAML syntax error: {}{}{}", escaped(e.msg), place,
                                           advice_for(e.msg))});
    }
    return document;
}

}  // namespace repld::config
