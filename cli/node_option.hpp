// --node, for the commands that concern one node.
#pragma once

#include <CLI/CLI.hpp>
#include <memory>
#include <string>
#include <utility>

#include "session.hpp"

namespace repld::cli {

// An unset shell variable must not select this node.
inline CLI::Validator names_a_node() {
    const auto is_named = [](const std::string& name) {
        return std::string(name.empty() ? "the name is empty" : "");
    };
    return CLI::Validator(is_named, "");
}

// Like on_parsed(), and adds the option. With it, ask() addresses that member.
template <class Options, class Run>
void on_parsed_for_node(CLI::App* app, command& chosen, std::shared_ptr<Options> options, Run run) {
    auto node = std::make_shared<std::string>();
    app->add_option("--node", *node, "run on this member, by name or ID (default: this node)")
        ->type_name("NODE")
        ->check(names_a_node());
    app->callback([options = std::move(options), node, run, &chosen] {
        chosen = [options, node, run](session& s) {
            s.node = s.out.node = *node;
            return run(s, *options);
        };
    });
}

}  // namespace repld::cli
