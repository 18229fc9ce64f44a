// Forwards to legacy.hpp, for callers that have not been converted.
#pragma once

#include "checks/legacy.hpp"
