#include "secrets.hpp"

#include <unistd.h>

#include <algorithm>
#include <system_error>

#include <spdlog/fmt/fmt.h>

#include "api/stored.hpp"
#include "core/hex.hpp"
#include "features/security/secret_record.hpp"
#include "platform/files.hpp"

namespace repld {

namespace {

constexpr std::size_t pgpass_size_max = 4096;
constexpr const char* kept_key_name = "cluster.key.accepted";
constexpr std::size_t other_keys_size_max = 4096;
constexpr std::size_t password_bytes_max = 200;
constexpr std::size_t secret_record_size_max = std::size_t{4} * 1024 * 1024;

struct stored_secret_record : api::secret_record {
    void fields(auto& field) {
        api::format_field(field, "format", 1);
        api::secret_record::fields(field);
    }
};

std::optional<net::cluster_key> key_of_hex(std::string_view hex) {
    net::cluster_key::bytes_type bytes{};
    if (!read_hex(hex, bytes)) return std::nullopt;
    return net::cluster_key(bytes);
}

error no_key() {
    return {errc::protocol, "received an invalid cluster key"};
}

// libpq reads "\:" and "\\" as the characters themselves.
std::string passfile_field(std::string_view text) {
    std::string field;
    for (const char c : text) {
        if (c == ':' || c == '\\') field += '\\';
        field += c;
    }
    return field;
}

std::string passfile_line(const std::string& role, const std::string& password) {
    return "*:*:*:" + passfile_field(role) + ":" + passfile_field(password) + "\n";
}

// The last field of the first line; nothing when there is no file.
result<std::optional<std::string>> read_password(const std::filesystem::path& file) {
    std::error_code ec;
    if (!std::filesystem::exists(file, ec)) return std::optional<std::string>();
    const auto text = platform::read_file(file, pgpass_size_max);
    if (!text) return text.error();
    constexpr int last_field = 4;
    int field = 0;
    std::string password;
    for (std::size_t i = 0; i < text->size() && (*text)[i] != '\n'; ++i) {
        char c = (*text)[i];
        const bool meant = c == '\\' && i + 1 < text->size() && (*text)[i + 1] != '\n';
        if (meant) c = (*text)[++i];
        if (c == ':' && !meant && field < last_field)
            ++field;
        else if (field == last_field)
            password += c;
    }
    if (field != last_field)
        return error{errc::corrupt,
                     fmt::format("\"{}\" is not a valid password file", file.string())};
    return std::optional<std::string>(std::move(password));
}

}  // namespace

bool is_fit_password(std::string_view password) {
    return !password.empty() && password.size() <= password_bytes_max &&
           std::none_of(password.begin(), password.end(),
                        [](char c) { return static_cast<unsigned char>(c) < 0x20 || c == 0x7F; });
}

result<std::string> new_key_hex() {
    const auto made = net::generate_cluster_key();
    if (!made) return made.error();
    return to_hex(made->bytes());
}

std::string name_of_key(std::string_view hex) {
    const auto key = key_of_hex(hex);
    return key ? key->identity() : std::string();
}

// A generated password is as long as a key, so the same digest serves.
std::string name_of_password(const std::optional<std::string>& password) {
    net::cluster_key::bytes_type bytes{};
    if (!password || password->size() != bytes.size()) return {};
    std::ranges::copy(*password, bytes.begin());
    return net::cluster_key(bytes).identity();
}

result<void> host_secrets::load_record() {
    std::error_code ec;
    if (!std::filesystem::exists(record_file_, ec)) return {};
    const auto text = platform::read_file(record_file_, secret_record_size_max);
    if (!text) return text.error();
    auto stored = api::decode_stored<stored_secret_record>(
        *text, fmt::format("could not read \"{}\"", record_file_.string()));
    if (!stored) return stored.error();
    record_ = std::move(*stored);
    return {};
}

result<void> host_secrets::store_record(api::secret_record record) {
    if (record == record_) return {};
    const std::string text = api::encode(stored_secret_record{record}).dump() + "\n";
    auto written = platform::write_file_durably(record_file_, text, 0600);
    if (written) record_ = std::move(record);
    return written;
}

result<void> host_secrets::begin_cluster(const std::optional<std::string>& generated) {
    api::secret_record record;
    if (find_generated(record_.keys, key_name()) != nullptr)
        entry_for(record.keys, key_name());
    else
        record.key_supplied = true;
    const std::string name = name_of_password(password_);
    if (password_ && (generated == password_ || find_generated(record_.passwords, name) != nullptr))
        entry_for(record.passwords, name);
    else
        record.password_supplied = true;
    return store_record(std::move(record));
}

std::optional<api::secret_origin> host_secrets::key_origin() const {
    if (!key_) return std::nullopt;
    if (find_generated(record_.keys, key_name()) != nullptr) return api::secret_origin::generated;
    return record_.key_supplied ? api::secret_origin::supplied : api::secret_origin::unknown;
}

api::secret_origin host_secrets::password_origin() const {
    if (find_generated(record_.passwords, name_of_password(password_)) != nullptr)
        return api::secret_origin::generated;
    return !password_ || record_.password_supplied ? api::secret_origin::supplied
                                                   : api::secret_origin::unknown;
}

result<void> host_secrets::load_key() {
    std::error_code ec;
    if (!std::filesystem::exists(key_file_, ec)) {
        key_.reset();
        return {};
    }
    const auto key = net::load_cluster_key(key_file_.string());
    if (!key) return key.error();
    key_ = *key;
    return {};
}

result<void> host_secrets::load() {
    auto key_loaded = load_key();  // the rest counts without it, too
    std::error_code ec;
    if (std::filesystem::exists(other_keys_file_, ec)) {
        const auto text = platform::read_file(other_keys_file_, other_keys_size_max);
        if (!text) return text.error();
        for (std::size_t at = 0; at < text->size();) {
            const std::size_t end = std::min(text->find('\n', at), text->size());
            if (const auto key = key_of_hex(std::string_view(*text).substr(at, end - at)))
                other_keys_.push_back(*key);
            at = end + 1;
        }
    }
    auto password = read_password(pgpass_);
    if (!password) return password.error();
    password_ = std::move(*password);
    auto other = read_password(other_pgpass_);
    if (!other) return other.error();
    other_password_ = std::move(*other);
    auto record_loaded = load_record();
    return key_loaded ? record_loaded : key_loaded;
}

result<void> host_secrets::load_kept() {
    const auto kept = net::load_cluster_key((pgpass_.parent_path() / kept_key_name).string());
    if (!kept) return kept.error();
    key_ = *kept;
    return {};
}

result<void> keep_key(const std::filesystem::path& state_directory, const std::string& hex) {
    if (hex.empty()) return {};
    const auto path = state_directory / kept_key_name;
    const auto before = platform::read_file(path, hex.size() + 1);
    if (before && *before == hex + "\n") return {};
    return platform::write_file_durably(path, hex + "\n", 0600);
}

result<void> forget_kept_key(const std::filesystem::path& state_directory) {
    return platform::remove_file_durably(state_directory / kept_key_name);
}

result<void> host_secrets::ensure_key() {
    if (key_) return {};
    auto made = net::generate_cluster_key();
    if (!made) return made.error();
    api::secret_record record;
    entry_for(record.keys, made->identity());
    if (auto stored = store_record(std::move(record)); !stored) return stored;
    if (auto saved = net::save_cluster_key(key_file_.string(), *made); !saved) return saved.error();
    key_ = *made;
    return {};
}

result<void> host_secrets::expect_key(const std::string& identity) const {
    if (!key_ || identity.empty() || key_->identity() == identity) return {};
    return error{
        errc::refused, "this host has the key of another cluster",
        fmt::format("\"{}\" differs from the key of the cluster to join.", key_file_.string()),
        "If this host does not belong to another cluster, move that file away."};
}

result<void> host_secrets::take_key(const std::string& hex) {
    const auto key = key_of_hex(hex);
    if (!key) return no_key();
    if (key_) return expect_key(key->identity());
    if (auto saved = net::save_cluster_key(key_file_.string(), *key); !saved) return saved.error();
    key_ = *key;
    return {};
}

result<void> host_secrets::replace_key(const std::string& hex) {
    const auto key = key_of_hex(hex);
    if (!key) return no_key();
    if (auto dropped = keep_other_keys({}); !dropped) return dropped;
    return write_key(*key);
}

std::string host_secrets::key_hex() const {
    return key_ ? to_hex(key_->bytes()) : std::string();
}

std::optional<net::secret_bytes> host_secrets::key_called(std::string_view identity) const {
    if (!key_) return std::nullopt;  // a former one does not outlive it
    if (key_->identity() == identity) return net::make_psk(*key_).key;
    for (const net::cluster_key& key : other_keys_)
        if (key.identity() == identity) return net::make_psk(key).key;
    const auto retired = std::ranges::find(record_.keys, identity, &api::secret_entry::name);
    if (retired == record_.keys.end()) return std::nullopt;
    const auto key = key_of_hex(retired->retired);
    if (!key) return std::nullopt;
    return net::make_psk(*key).key;
}

std::vector<std::string> host_secrets::accepted_keys() const {
    if (!key_) return {};
    std::vector<std::string> names{key_->identity()};
    for (const net::cluster_key& key : other_keys_) names.push_back(key.identity());
    return names;
}

bool host_secrets::is_retired(std::string_view identity) const {
    const auto found = std::ranges::find(record_.keys, identity, &api::secret_entry::name);
    return found != record_.keys.end() && !found->retired.empty() &&
           std::ranges::count(accepted_keys(), identity) == 0;
}

std::vector<net::psk> host_secrets::retired_keys() const {
    std::vector<net::psk> keys;
    for (auto entry = record_.keys.rbegin(); entry != record_.keys.rend(); ++entry)
        if (const auto key = key_of_hex(entry->retired); key && is_retired(entry->name))
            keys.push_back(net::make_psk(*key));
    return keys;
}

result<void> host_secrets::keep_other_keys(std::vector<net::cluster_key> keys) {
    std::string text;
    for (const net::cluster_key& key : keys) text += to_hex(key.bytes()) + "\n";
    auto written = keys.empty() ? platform::remove_file_durably(other_keys_file_)
                                : platform::write_file_durably(other_keys_file_, text, 0600);
    if (written) other_keys_ = std::move(keys);
    return written;
}

result<void> host_secrets::accept_key(const std::string& hex) {
    const auto key = key_of_hex(hex);
    if (!key) return no_key();
    const std::filesystem::path folder = key_file_.parent_path();
    if (::access(folder.c_str(), W_OK | X_OK) != 0)
        return error{errc::refused, "cannot replace the cluster key file",
                     fmt::format("Directory \"{}\" is not writable.", folder.string()),
                     "Make the user that runs repld the owner of that directory."};
    if (key_ == *key) return {};
    auto keys = other_keys_;
    if (std::find(keys.begin(), keys.end(), *key) != keys.end()) return {};
    keys.push_back(*key);
    return keep_other_keys(std::move(keys));
}

result<void> host_secrets::use_key(const std::string& hex) {
    const auto key = key_of_hex(hex);
    if (!key) return no_key();
    if (key_ == *key) return {};
    auto keys = other_keys_;
    if (key_) keys.push_back(*key_);
    // Both are known to the disk before the file changes.
    if (auto kept = keep_other_keys(std::move(keys)); !kept) return kept;
    return write_key(*key);
}

result<void> host_secrets::write_key(const net::cluster_key& key) {
    const std::string hex = to_hex(key.bytes());
    // The name may be a link to where the file really lies.
    std::error_code ec;
    auto file = std::filesystem::weakly_canonical(key_file_, ec);
    if (ec) file = key_file_;
    if (auto written = platform::write_file_durably(file, hex + "\n", 0600); !written)
        return written;
    key_ = key;
    return {};
}

result<void> host_secrets::accept_only(const std::string& hex) {
    const auto key = key_of_hex(hex);
    if (!key) return no_key();
    if (key_ != *key) return error{errc::refused, "this node uses a different cluster key"};
    api::secret_record record = record_;
    for (const net::cluster_key& other : other_keys_) {
        if (other != *key) entry_for(record.keys, other.identity()).retired = to_hex(other.bytes());
    }
    if (auto stored = store_record(std::move(record)); !stored) return stored;
    return keep_other_keys({});
}

result<void> host_secrets::take_password(const std::string& role, const std::string& password) {
    if (!is_fit_password(password)) return error{errc::protocol, "received an invalid password"};
    if (auto written = platform::write_file_durably(pgpass_, passfile_line(role, password), 0600);
        !written)
        return written.error();
    password_ = password;
    return {};
}

std::string host_secrets::passfile() const {
    return password_ ? pgpass_.string() : std::string();
}

result<void> host_secrets::offer_password(const std::string& role, const std::string& password) {
    if (!is_fit_password(password)) return error{errc::protocol, "received an invalid password"};
    if (other_password_ == password) return {};
    if (auto written =
            platform::write_file_durably(other_pgpass_, passfile_line(role, password), 0600);
        !written)
        return written.error();
    other_password_ = password;
    return {};
}

result<void> host_secrets::exchange_passwords(const std::string& role) {
    if (!other_password_) return error{errc::refused, "this node has no pending password"};
    const std::optional<std::string> before = password_;
    if (auto taken = take_password(role, *other_password_); !taken) return taken;
    // Without a previous password, the other one stays the same as the present one.
    if (before) return offer_password(role, *before);
    return {};
}

}  // namespace repld
