// Moved.
#pragma once

#include "services/reporting.hpp"
