#include "output/json_view.hpp"

#include <spdlog/fmt/fmt.h>

#include "moment.hpp"
#include "output/text.hpp"
#include "protocol/json_text.hpp"

namespace repld::cli {

const json& member(const json& object, const char* key) {
    static const json nothing;
    if (!object.is_object()) return nothing;
    const auto found = object.find(key);
    return found == object.end() ? nothing : *found;
}

std::string text_of(const json& value) {
    if (value.is_string()) return printable(value.get_ref<const std::string&>());
    if (value.is_boolean()) return value.get<bool>() ? "yes" : "no";
    if (value.is_number()) return value.dump();
    return {};
}

std::string text_of(const json& object, const char* key) {
    return text_of(member(object, key));
}

std::string csv_text_of(const json& object, const char* key) {
    if (const auto truth = bool_of(object, key)) return *truth ? "t" : "f";
    return text_of(object, key);
}

std::optional<double> number_of(const json& object, const char* key) {
    const json& value = member(object, key);
    if (!value.is_number()) return std::nullopt;
    return value.get<double>();
}

std::optional<bool> bool_of(const json& object, const char* key) {
    const json& value = member(object, key);
    if (!value.is_boolean()) return std::nullopt;
    return value.get<bool>();
}

const json& array_of(const json& object, const char* key) {
    static const json empty = json::array();
    const json& value = member(object, key);
    return value.is_array() ? value : empty;
}

json printable_copy(json value) {
    if (value.is_string()) return text_of(value);
    if (value.is_structured())
        for (json& part : value) part = printable_copy(std::move(part));
    return value;
}

std::vector<std::string> operation_texts(const api::cluster_summary& summary) {
    std::vector<std::string> texts;
    if (const auto& op = summary.operation) {
        std::string plan;
        if (op->at_seconds)
            plan = fmt::format(" for {} by {}",
                               local_moment_text(std::chrono::seconds(*op->at_seconds)),
                               op->by.value_or(""));
        texts.push_back(fmt::format("{} from {} to {}, {}{} (id {})", op->kind, op->from, op->to,
                                    op->phase, plan, op->id));
    }
    for (const api::waiting_report& op : summary.waiting_operations)
        texts.push_back(fmt::format("{} from {} to {}{}, waiting until {}", op.kind, op.from, op.to,
                                    op.by.empty() ? "" : " by " + op.by, op.waits_until));
    return texts;
}

std::string pretty(const json& value) {
    std::string text;
    protocol::append_json_text(text, value, 0);
    return text + "\n";
}

}  // namespace repld::cli
