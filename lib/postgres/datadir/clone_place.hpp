// Transitional: include these two instead.
#pragma once

#include "postgres/clone/staging.hpp"
#include "postgres/datadir/layout.hpp"
