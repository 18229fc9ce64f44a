#include "postgres/client/program_conninfo.hpp"

#include <libpq-fe.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cctype>
#include <cerrno>

#include "platform/os_error.hpp"
#include "platform/parse_number.hpp"
#include "postgres/client/conninfo.hpp"
#include "postgres/client/session_settings.hpp"
#include "postgres/client/silence.hpp"

namespace repld::postgres {
namespace {

// The values that libpq itself hides.
bool is_secret(std::string_view key) {
    const std::unique_ptr<PQconninfoOption, void (*)(PQconninfoOption*)> options(
        PQconninfoParse("", nullptr), PQconninfoFree);
    for (const auto* o = options.get(); o != nullptr && o->keyword != nullptr; ++o)
        if (key == o->keyword) return o->dispchar != nullptr && *o->dispchar == '*';
    return false;
}

// libpq has no environment variables for these, but reads them from a service file. They stay in
// the string in two cases: if it names a service of the owner's, since there can be only one, and
// if the file would cut a value.
std::string take_secrets(conninfo& from) {
    std::string lines;
    if (from.has("service")) return lines;
    const auto entries = from.entries();
    for (const auto& [key, value] : entries) {
        if (!is_secret(key) || value.empty()) continue;
        if (std::isspace(static_cast<unsigned char>(value.back())) != 0) continue;
        lines += key + "=" + value + "\n";
        from.remove(key);
    }
    return lines;
}

result<std::shared_ptr<platform::unique_fd>> keep_in_memory(const std::string& text) {
    auto file = std::make_shared<platform::unique_fd>(::memfd_create("service", MFD_CLOEXEC));
    if (!file->valid() ||
        ::write(file->get(), text.data(), text.size()) != static_cast<ssize_t>(text.size()))
        return platform::os_error("could not store the secrets of a connection string", errno);
    return file;
}

}  // namespace

void program_conninfo::hand_secrets_to(process::command& program) const {
    if (!password.empty()) program.extra_env["PGPASSWORD"] = password;
    if (service)
        program.extra_env["PGSERVICEFILE"] =
            "/proc/" + std::to_string(::getpid()) + "/fd/" + std::to_string(service->get());
}

result<program_conninfo> for_program(const std::string& conninfo_text) {
    auto parsed = conninfo::parse(conninfo_text);
    if (!parsed) return std::move(parsed).error();
    program_conninfo out;
    out.password = parsed->get("password").value_or("");
    parsed->remove("password");
    if (const std::string secrets = take_secrets(*parsed); !secrets.empty()) {
        auto kept = keep_in_memory("[repld]\n" + secrets);
        if (!kept) return std::move(kept).error();
        out.service = std::move(*kept);
        parsed->set("service", "repld");
    }
    parsed->set_default("dbname", "postgres");
    // A login with TLS and a password takes six round trips. 0 means no limit.
    const auto limit = platform::parse_number<int>(parsed->get("connect_timeout").value_or("1"));
    if (limit && *limit > 0 && *limit < 10) parsed->set("connect_timeout", "10");
    settle_program(*parsed);
    // This node votes for no other while such a program runs.
    out.text = with_bounded_host_silence(std::move(*parsed)).to_string();
    return out;
}

}  // namespace repld::postgres
