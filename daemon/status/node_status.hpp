// Moved.
#pragma once

#include "status/legacy.hpp"
