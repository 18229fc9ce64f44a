// Puts new authentication files into effect on this node's running server, and takes them back.
#pragma once

#include <string>
#include <vector>

#include "features/parameters/config_files.hpp"

namespace repld {

// What would keep pg_hba.conf or pg_ident.conf from loading, as they are on disk. PostgreSQL then
// ignores the file at a reload, and with such a pg_hba.conf it does not start. Empty: nothing.
// Errors: those of a query.
[[nodiscard]] task<result<std::string>> find_auth_errors(postgres::local_server& server);

class auth_install {
public:
    explicit auth_install(postgres::local_server& server) : server_(server) {}

    // Replaces the files, has PostgreSQL check them, and reloads. Call undo() after an error.
    task<result<void>> apply(file_texts files);
    // Returns what could not be restored.
    task<std::vector<std::string>> undo();

    [[nodiscard]] const replaced_files& replaced() const { return replaced_; }

private:
    postgres::local_server& server_;
    replaced_files replaced_;
    bool files_unknown_ = false;
};

// `why` after an attempt to undo the change, with the code that says whether anything is `left`.
[[nodiscard]] error after_undo(error why, const std::vector<std::string>& left);

}  // namespace repld
