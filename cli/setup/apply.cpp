#include "setup/apply.hpp"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <array>
#include <cerrno>

#include "platform/os_error.hpp"
#include "platform/unique_fd.hpp"
#include "postgres/format/tls_files.hpp"
#include "setup/servers.hpp"
#include "setup/system.hpp"

namespace repld::cli::setup {
namespace {

namespace fs = std::filesystem;
using platform::unique_fd;

error errno_error(const char* action, const fs::path& path) {
    return platform::path_error(action, path, std::error_code(errno, std::generic_category()));
}

// The user postgres controls the links in its directories, and hba_file. So links are resolved
// once, the directory is opened without following any, and root then writes only where that user
// could, or where the plan itself pointed below /etc/postgresql.
result<unique_fd> open_parent(const fs::path& resolved, const change& step) {
    unique_fd directory(::open("/", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    for (const fs::path& part : resolved.parent_path().relative_path()) {
        const int next = ::openat(directory.get(), part.c_str(),
                                  O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        if (next < 0) return errno_error("open directory", resolved.parent_path());
        directory.reset(next);
    }
    if (step.owner != "postgres" || resolved.string().starts_with("/etc/postgresql/"))
        return directory;
    struct stat status {};
    const auto owner = find_account(step.owner);
    if (owner && ::fstat(directory.get(), &status) == 0 && status.st_uid == owner->uid)
        return directory;
    return error{errc::refused, fmt::format("cannot edit {}", step.path.string()),
                 fmt::format("It is in {}, which user postgres does not own.",
                             resolved.parent_path().string()),
                 "Add the lines that \"replctl setup --dry-run\" shows yourself."};
}

struct file_state {
    std::string content;
    account owner;
    mode_t mode = 0;
    unique_fd original;  // invalid for a new file
};

result<file_state> read_current(int directory, const fs::path& path, const change& step) {
    file_state file{"", find_account(step.owner).value_or(account{}), step.mode, {}};
    file.original.reset(::openat(directory, path.filename().c_str(),
                                 O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
    if (!file.original.valid() && errno == ENOENT) return file;
    struct stat status {};
    if (!file.original.valid() || ::fstat(file.original.get(), &status) != 0)
        return errno_error("open file", path);
    if (step.action == change::kind::create_file || !S_ISREG(status.st_mode))
        return error{errc::refused, fmt::format("{} already exists", path.string()),
                     "Setup does not overwrite it.", "Move it away."};
    file.owner = {status.st_uid, status.st_gid};
    file.mode = status.st_mode & 0777U;
    std::array<char, 8192> buffer{};
    for (;;) {
        const ssize_t count = ::read(file.original.get(), buffer.data(), buffer.size());
        if (count < 0) return errno_error("read file", path);
        if (count == 0) return file;
        file.content.append(buffer.data(), static_cast<std::size_t>(count));
    }
}

bool copy_attribute(int from, int to, const char* name) {
    std::array<char, 4096> value{};
    const ssize_t size = ::fgetxattr(from, name, value.data(), value.size());
    return size < 0 || ::fsetxattr(to, name, value.data(), static_cast<std::size_t>(size), 0) == 0;
}

result<void> write_temporary(int directory, const fs::path& path, const file_state& file) {
    const unique_fd out(::openat(directory, path.filename().c_str(),
                                 O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (!out.valid()) return errno_error("create file", path);
    for (std::string_view rest = file.content; !rest.empty();) {
        const ssize_t count = ::write(out.get(), rest.data(), rest.size());
        if (count < 0) return errno_error("write file", path);
        rest.remove_prefix(static_cast<std::size_t>(count));
    }
    if (::fchown(out.get(), file.owner.uid, file.owner.gid) != 0 ||
        ::fchmod(out.get(), file.mode) != 0 ||
        !copy_attribute(file.original.get(), out.get(), "system.posix_acl_access") ||
        !copy_attribute(file.original.get(), out.get(), "security.selinux"))
        return errno_error("set permissions of file", path);
    if (::fsync(out.get()) != 0) return errno_error("fsync file", path);
    return {};
}

result<void> edit_file(const change& step) {
    // A new file never replaces or follows a link; an edit changes the file behind it.
    std::error_code failed;
    const fs::path path =
        step.action == change::kind::create_file
            ? fs::weakly_canonical(step.path.parent_path(), failed) / step.path.filename()
            : fs::weakly_canonical(step.path, failed);
    if (failed) return platform::path_error("resolve", step.path, failed);
    const auto parent = open_parent(path, step);
    if (!parent) return parent.error();
    const int directory = parent->get();
    auto file = read_current(directory, path, step);
    if (!file) return file.error();
    file->content = edited_content(std::move(file->content), step);

    // sudo, systemd and PostgreSQL all skip such a name when they read a directory.
    const std::string name = "." + path.filename().string() + ".setup";
    const fs::path temporary = path.parent_path() / name;
    ::unlinkat(directory, name.c_str(), 0);
    result<void> done = write_temporary(directory, temporary, *file);
    if (done && step.is_sudoers)
        if (const auto valid = run_program({"visudo", "-c", "-f", temporary}); !valid)
            done = valid.error();
    if (done && ::renameat(directory, name.c_str(), directory, path.filename().c_str()) != 0)
        done = errno_error("replace file", path);
    if (done && ::fsync(directory) != 0) done = errno_error("fsync directory", path.parent_path());
    if (!done) ::unlinkat(directory, name.c_str(), 0);
    return done;
}

// Precondition: only root can write to the parent.
result<void> make_directory(const change& step) {
    const account owner = find_account(step.owner).value_or(account{});
    if (::mkdir(step.path.c_str(), step.mode) != 0)
        return errno == EEXIST ? result<void>() : errno_error("create directory", step.path);
    if (::chown(step.path.c_str(), owner.uid, owner.gid) != 0)
        return errno_error("set the owner of", step.path);
    return {};
}

result<void> reload_postgres(const host_facts& host) {
    const auto conninfo = superuser_conninfo(host.postgres->which, host.config);
    if (!conninfo) return conninfo.error();
    const auto rows = query_as_postgres(*conninfo, "SELECT pg_reload_conf()");
    return rows ? result<void>() : rows.error();
}

}  // namespace

result<void> apply_change(const change& step, const host_facts& host) {
    switch (step.action) {
        case change::kind::create_directory: return make_directory(step);
        case change::kind::create_file:
        case change::kind::prepend:
        case change::kind::override_setting:
        case change::kind::append: return edit_file(step);
        case change::kind::create_certificate: {
            const acting_as postgres_user("postgres");
            return postgres::generate_certificate(step.path);
        }
        case change::kind::reload_postgres: return reload_postgres(host);
        case change::kind::run: break;
    }
    const auto output = run_program(step.lines);
    return output ? result<void>() : output.error();
}

}  // namespace repld::cli::setup
