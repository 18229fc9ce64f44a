// The part of the plan that concerns PostgreSQL: settings, pg_hba.conf, its unit, a restart. Pure.
#pragma once

#include "setup/plan.hpp"

namespace repld::cli::setup {

void plan_postgres(plan& result, const options& given, const host_facts& host);

}  // namespace repld::cli::setup
