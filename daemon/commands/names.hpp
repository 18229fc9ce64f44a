// Moved.
#pragma once

#include "api/names.hpp"
