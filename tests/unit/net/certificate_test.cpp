#include "net/certificate.hpp"

#include <openssl/pem.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "authority.hpp"
#include "catch.hpp"

using namespace repld;
using namespace repld::net;
using namespace repld::net::test;
using namespace std::chrono_literals;

namespace {

// Three files as an administrator lays them down.
class site_files {
public:
    explicit site_files(const certificate_texts& texts) {
        std::string pattern =
            (std::filesystem::temp_directory_path() / "repld-site-XXXXXX").string();
        folder_ = ::mkdtemp(pattern.data());
        names = files_of_n1();
        names.authorities = write("ca.crt", texts.authorities, 0644);
        names.certificate = write("n1.crt", texts.certificate, 0644);
        names.private_key = write("n1.key", texts.private_key, 0600);
    }
    site_files(const site_files&) = delete;
    site_files& operator=(const site_files&) = delete;
    ~site_files() { std::filesystem::remove_all(folder_); }

    std::string write(const std::string& name, const std::string& text, mode_t mode) {
        const auto path = folder_ / name;
        std::ofstream(path) << text;
        ::chmod(path.c_str(), mode);
        return path.string();
    }

    certificate_files names;

private:
    std::filesystem::path folder_;
};

std::string fault_of(const result<own_certificate_ptr>& made) {
    REQUIRE_FALSE(made);
    CHECK(made.error().code == errc::configuration);
    return to_string(made.error());
}

std::string with_passphrase(const std::string& pem) {
    BIO* memory = BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size()));
    EVP_PKEY* key = PEM_read_bio_PrivateKey(memory, nullptr, nullptr, nullptr);
    BIO_free(memory);
    memory = BIO_new(BIO_s_mem());
    const std::string secret = "secret";
    PEM_write_bio_PrivateKey(memory, key, EVP_aes_128_cbc(),
                             reinterpret_cast<const unsigned char*>(secret.data()),
                             static_cast<int>(secret.size()), nullptr, nullptr);
    EVP_PKEY_free(key);
    char* bytes = nullptr;
    const long size = BIO_get_mem_data(memory, &bytes);
    std::string text(bytes, static_cast<std::size_t>(size));
    BIO_free(memory);
    return text;
}

bool has(const std::string& text, const std::string& part) {
    UNSCOPED_INFO(text);
    return text.find(part) != std::string::npos;
}

}  // namespace

TEST_CASE("a certificate names a node by subjectAltName, by the common name only without one") {
    const authority site("Site CA");
    const auto certificate_for = [&](const std::string& names, const std::string& common_name) {
        return site.make({.names = names, .common_name = common_name})->shown;
    };
    const auto both = certificate_for("DNS:db1.example.com, DNS:n1, IP:10.0.0.11, IP:fd00::b", "x");
    CHECK(both.names("db1.example.com"));
    CHECK(both.names("DB1.example.com"));
    CHECK(both.names("n1"));
    CHECK(both.names("10.0.0.11"));
    CHECK(both.names("fd00::b"));
    CHECK_FALSE(both.names("10.0.0.1"));
    CHECK_FALSE(both.names("example.com"));
    CHECK_FALSE(both.names("x"));
    CHECK_FALSE(both.names(""));
    CHECK(has(both.listed_names(), "db1.example.com, n1, 10.0.0.11, fd00:0:0:0:0:0:0:b"));

    const auto old_style = certificate_for("", "n1");
    CHECK(old_style.names("n1"));
    CHECK(old_style.listed_names() == "n1");
    CHECK(certificate_for("IP:10.0.0.11", "n1").names("n1"));

    const auto wide = certificate_for("DNS:*.example.com, DNS:n1", "x");
    CHECK_FALSE(wide.names("db1.example.com"));
    CHECK_FALSE(wide.names("*"));
}

TEST_CASE("what other hosts would refuse is refused with the file and the cause") {
    const authority site("Site CA");
    const authority other("Other CA");
    const auto made = [&](const certificate_wish& wish) {
        return fault_of(make_certificate(files_of_n1(), site.issue(wish)));
    };
    const auto expired = made({.begins = -48h, .ends = -24h});
    CHECK(has(expired, "certificate file \"/site/n1.crt\""));
    CHECK(has(expired, "The certificate of n1, 127.0.0.1 expired on 20"));
    CHECK(has(made({.begins = 24h, .ends = 48h}), "clock"));
    CHECK(has(made({.usage = "clientAuth"}), "serverAuth"));
    CHECK(has(made({.names = "DNS:db7.example.com"}),
              "It was issued for db7.example.com, which matches neither node \"n1\" nor host "
              "\"127.0.0.1\""));

    auto foreign = other.issue();
    foreign.authorities = site.pem();
    CHECK(has(fault_of(make_certificate(files_of_n1(), foreign)),
              "not signed by any CA in \"/site/ca.crt\""));
    auto mixed = site.issue();
    mixed.private_key = site.issue().private_key;
    CHECK(has(fault_of(make_certificate(files_of_n1(), mixed)),
              "private key file \"/site/n1.key\"\nDETAIL: It does not match the certificate in "
              "\"/site/n1.crt\""));
    auto cut_off = site.issue();
    cut_off.certificate.resize(cut_off.certificate.size() / 2);
    CHECK(has(fault_of(make_certificate(files_of_n1(), cut_off)), "/site/n1.crt"));
    auto empty = site.issue();
    empty.authorities.clear();
    CHECK(has(fault_of(make_certificate(files_of_n1(), empty)), "CA file \"/site/ca.crt\""));
}

TEST_CASE("a private key with a passphrase is refused, and nobody is asked for it") {
    auto texts = authority("Site CA").issue();
    texts.private_key = with_passphrase(texts.private_key);
    REQUIRE(has(texts.private_key, "ENCRYPTED"));
    CHECK(has(fault_of(make_certificate(files_of_n1(), texts)), "without a passphrase"));
}

TEST_CASE("an authority may be one that another one has signed") {
    const authority root("Root CA");
    const authority databases("Databases CA", &root);
    CHECK(databases.make());

    // The root is believed, and the host shows the one between.
    auto texts = databases.issue();
    texts.authorities = root.pem();
    CHECK(has(fault_of(make_certificate(files_of_n1(), texts)), "not signed by any CA"));
    texts.certificate += databases.pem();
    const auto whole = make_certificate(files_of_n1(), texts);
    REQUIRE(whole);
    CHECK((*whole)->between.size() == 1);
}

TEST_CASE("what ends first is told: it may be the authority") {
    const authority site("Site CA");  // for an hour
    const auto brief = site.make({.ends = 10min});
    CHECK(brief->first_to_end.left() <= 10min);
    CHECK(brief->first_to_end.left() > 9min);
    CHECK(brief->first_to_end.lifetime() == 70min);
    CHECK(site.make({.ends = 48h})->first_to_end.left() <= 1h);
}

TEST_CASE("a certificate has an end by the calendar and a fingerprint of its own") {
    const authority site("Site CA");
    const auto one = site.make({.ends = 10min});
    const auto now = std::chrono::duration_cast<std::chrono::seconds>(
        std::chrono::system_clock::now().time_since_epoch());
    CHECK(one->shown.end_time() > (now + 9min).count());
    CHECK(one->shown.end_time() <= (now + 10min).count());
    CHECK(one->shown.fingerprint().size() == 64);
    CHECK(one->shown.fingerprint() == one->shown.fingerprint());
    CHECK(one->shown.fingerprint() != site.make({.ends = 10min})->shown.fingerprint());
}

TEST_CASE("a copy of what was accepted before may be used after its end, and for nothing else") {
    const authority site("Site CA");
    const certificate_wish late{.begins = -48h, .ends = -24h};
    const auto made = make_certificate(files_of_n1(), site.issue(late), validity::ignored);
    REQUIRE(made);
    CHECK((*made)->first_to_end.left() < 0s);
    auto foreign = authority("Other CA").issue(late);
    foreign.authorities = site.pem();
    CHECK(has(fault_of(make_certificate(files_of_n1(), foreign, validity::ignored)),
              "not signed by any CA"));
    // A host that joins is judged by the calendar.
    CHECK_FALSE(check_certificate(**made, site.issue(late).certificate, "n1", "127.0.0.1"));
}

TEST_CASE("the files are read; only this user, or root's group, may read the private key") {
    const authority site("Site CA");
    site_files files(site.issue());
    const auto loaded = load_certificate(files.names);
    REQUIRE(loaded);
    CHECK((*loaded)->shown.names("n1"));
    const mode_t mode = GENERATE(as<mode_t>{}, 0644, 0604, 0660, 0620);
    ::chmod(files.names.private_key.c_str(), mode);
    CHECK(has(fault_of(load_certificate(files.names)),
              "\"" + files.names.private_key + "\"\nDETAIL: It has group or world access."));
    ::chmod(files.names.private_key.c_str(), 0640);
    CHECK(load_certificate(files.names).has_value() == (::geteuid() == 0));
    ::unlink(files.names.certificate.c_str());
    ::chmod(files.names.private_key.c_str(), 0400);
    CHECK(has(fault_of(load_certificate(files.names)), "It does not exist."));
}

TEST_CASE("the certificate of another host is judged before it is needed") {
    const authority site("Site CA");
    const auto here = site.make();
    const auto theirs = site.issue({.names = "DNS:n2"}).certificate;
    CHECK(check_certificate(*here, theirs, "n2", "10.0.0.12"));
    const auto misnamed = check_certificate(*here, theirs, "n3", "10.0.0.13");
    REQUIRE_FALSE(misnamed);
    CHECK(misnamed.error().message == "the certificate of \"n3\" would be refused");
    CHECK(has(misnamed.error().detail, "It was issued for n2"));
    const auto foreign = check_certificate(
        *here, authority("Other CA").issue({.names = "DNS:n2"}).certificate, "n2", "10.0.0.12");
    REQUIRE_FALSE(foreign);
    CHECK(has(foreign.error().detail, "not signed by any CA in \"/site/ca.crt\""));
    CHECK_FALSE(check_certificate(*here, "", "n2", "10.0.0.12"));
}
