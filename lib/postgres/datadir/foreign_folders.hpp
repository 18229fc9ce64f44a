// Transitional: include this one instead.
#pragma once

#include "postgres/datadir/layout.hpp"
