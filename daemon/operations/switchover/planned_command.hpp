// Moved.
#pragma once

#include "commands/legacy_calls.hpp"
