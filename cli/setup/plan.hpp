// Decides what `replctl setup` changes. Pure.
#pragma once

#include "core/result.hpp"
#include "setup/change.hpp"
#include "setup/facts.hpp"

namespace repld::cli::setup {

// Errors: usage (an option is invalid, or contradicts the existing repld.yaml), refused.
[[nodiscard]] result<plan> make_plan(const options& given, const host_facts& host);

// Checks the options that end up in paths, unit names or pg_hba.conf. Errors: usage.
[[nodiscard]] result<void> check_options(const options& given);

}  // namespace repld::cli::setup
