#include "operations/join/join_checks.hpp"

#include "checks/server_checks.hpp"
#include "checks/server_facts.hpp"
#include "checks/setting_checks.hpp"
#include "postgres/datadir/foreign_folders.hpp"
#include "postgres/format/conf_files.hpp"
#include "runtime/local_node.hpp"

namespace repld {

namespace {

constexpr duration own_files_limit = std::chrono::seconds(10);

}  // namespace

task<std::optional<error>> wrong_standby_settings(local_node& here, json copied, bool clone) {
    std::function<result<std::map<std::string, std::string>>()> look =
        [clone, data = here.config.postgres->data_directory]() {
            for (const auto& file : postgres::conf_candidates(data))
                if (!clone || file.parent_path() != data)
                    if (auto own = postgres::read_conf(file, judged_settings())) return own;
            return result<std::map<std::string, std::string>>(std::map<std::string, std::string>());
        };
    const auto own = co_await here.server->server().read_disk(std::move(look), own_files_limit);
    if (own)
        for (const auto& [name, value] : *own)
            if (!copied.contains(name)) copied[name] = value;
    for (const setting_finding& f : judge_settings(copied, server_role::standby))
        if (f.fatal)
            co_return error{errc::refused, "this host could not join as a standby",
                            "There " + f.text + ".", f.hint};
    co_return std::nullopt;
}

task<std::optional<error>> closed_folders(
    local_node& here, json source, std::function<void(std::string word, std::string text)> step) {
    if (const json& theirs = member_of(source, "no_copy"); theirs.is_object())
        co_return error{errc::refused, "the primary cannot be copied",
                        "There " + text_in(theirs, "text") + ".", text_in(theirs, "hint")};
    std::function<result<postgres::foreign_folders>()> look =
        [data = here.config.postgres->data_directory] {
            return postgres::find_foreign_folders(data);
        };
    const auto own = co_await here.server->server().read_disk(std::move(look), own_files_limit);
    if (!own) co_return std::nullopt;
    const json facts = {{"data_directory", here.config.postgres->data_directory.string()},
                        {"closed_folders", own->closed}};
    if (const auto remark = judge_folders(facts))
        step("folders", remark->text + ". " + remark->hint);
    co_return std::nullopt;
}

}  // namespace repld
