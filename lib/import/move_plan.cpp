#include "import/move_plan.hpp"

#include <spdlog/fmt/fmt.h>
#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <cctype>

#include "config/endpoint.hpp"
#include "core/quoting.hpp"
#include "core/strings.hpp"
#include "postgres/client/channel_binding.hpp"
#include "schema/hba_lines.hpp"

namespace repld::import {

std::string yaml_scalar(const std::string& text) {
    YAML::Emitter out;
    out << text;
    return out.c_str();
}

std::string shell_text(const std::string& word) {
    const auto harmless = [](char c) {
        return std::isalnum(static_cast<unsigned char>(c)) != 0 ||
               std::string_view("_-./=@+%,:").find(c) != std::string_view::npos;
    };
    if (!word.empty() && std::all_of(word.begin(), word.end(), harmless)) return word;
    return shell_word(word);
}

std::string nearest_name(const std::string& given, bool lower_case) {
    constexpr std::size_t name_max = 63;
    std::string name;
    for (const char c : lower_case ? to_lower(given) : given) {
        const bool kept = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
                          (c >= '0' && c <= '9') || c == '_' || c == '-' ||
                          (c == '.' && !lower_case);
        name += kept ? c : '-';
    }
    if (lower_case && !name.empty() && (name.front() == '-' || name.front() == '_'))
        name.insert(name.begin(), 'n');
    return name.substr(0, name_max);
}

std::string peer_part(const std::string& host) {
    const bool v6 = host.find(':') != std::string::npos;
    std::string text = "\npeer:\n";
    if (v6) text += "  listen: '[::]:" + std::to_string(peer_port) + "'\n";
    const std::string advertise = config::to_string(config::endpoint{host, peer_port});
    text += "  advertise: " + (v6 ? "'" + advertise + "'" : advertise) + "\n";
    return text;
}

result<void> judge(const host_file& file, const config::conninfo_check& check) {
    auto outcome = config::parse(file.yaml, check);
    if (outcome.problems.empty()) return {};
    error e = config::to_error(file.file_name, std::move(outcome.problems));
    e.message = fmt::format("cannot import node \"{}\"", file.node);
    return e;
}

std::optional<bool> uses_tls(std::optional<bool> ssl, std::string_view sslmode) {
    if (sslmode == "disable") return false;
    if (sslmode == "require" || sslmode.starts_with("verify-")) return true;
    return ssl;
}

postgres::conninfo with_default_security(postgres::conninfo own, std::optional<bool> ssl) {
    if (uses_tls(ssl, own.get("sslmode").value_or("")) == false) return own;
    // "require" encrypts, but leaves open who answers.
    const bool is_open =
        !postgres::chooses_security(own.get("sslmode") == "require" ? own.without("sslmode") : own);
    return is_open ? own.with("channel_binding", "require") : own;
}

std::string bracketed(const std::string& host) {
    return host.find(':') == std::string::npos ? host : "[" + host + "]";
}

std::vector<move_step> place_files(const move_plan& plan, const std::string& local,
                                   const std::string& tool) {
    move_step copy{"Install the configuration files", "here", {}, {}};
    for (const auto& file : plan.files) {
        const std::string path = shell_text(plan.directory / file.file_name);
        const std::string target =
            fmt::format("root@{}:/etc/repld/repld.yaml", bracketed(file.host));
        copy.commands.push_back(
            file.node == local || plan.files.size() == 1
                ? fmt::format("install -D -m 0600 {} /etc/repld/repld.yaml", path)
                : fmt::format("scp -p {} {}", path, shell_text(target)));
    }
    if (plan.directory.empty())
        copy.text =
            fmt::format(R"(Write them first: repeat "replctl import {}" with "--output .".)", tool);
    return {
        copy,
        {"Set the owner of the files, and validate them",
         "every data host",
         {"chown postgres: /etc/repld /etc/repld/repld.yaml", "replctl config check"},
         "The user that runs repld must own both; it stores the cluster key in that directory."}};
}

std::string set_options(const move_plan& plan) {
    std::string options;
    for (const chosen_setting& each : plan.settings)
        options += fmt::format(" --set {}={}", each.key, each.value);
    return options;
}

move_step open_hba(const move_plan& plan) {
    std::vector<std::string> hosts;
    std::vector<std::string> without_tls;
    bool tls_only = false;
    for (const auto& file : plan.files) {
        if (file.role == repmgr_role::witness) continue;
        hosts.push_back(file.address);
        tls_only = tls_only || file.uses_tls == true;
        if (file.uses_tls == false) without_tls.push_back(file.node);
    }
    // These lines go first, so without better knowledge they must not get around TLS.
    const bool is_guess = !tls_only && without_tls.empty();
    tls_only = tls_only || is_guess;
    move_step step{"Allow repld's role in pg_hba.conf", "every data host", {}, {}};
    for (const auto& line : schema::hba_lines("repld", "repld", hosts, tls_only))
        step.commands.push_back("# " + line);
    step.commands.emplace_back("psql -d postgres -c 'SELECT pg_reload_conf()'");
    step.text =
        "Add these lines (without \"# \") above any other line that would match. They use IP "
        "addresses because Debian's /etc/hosts maps a host's own name to 127.0.1.1. A witness "
        "needs no entry.";
    if (tls_only && !without_tls.empty())
        step.text += fmt::format(R"( Write "host" for "hostssl" where TLS is not used: {}.)",
                                 fmt::join(without_tls, ", "));
    else if (is_guess)
        step.text += R"( Write "host" for "hostssl" if "SHOW ssl" says off.)";
    else if (!tls_only)
        step.text +=
            R"( Replication will not be encrypted; after the move, "replctl doctor" says how to )"
            "add TLS.";
    return step;
}

}  // namespace repld::import
