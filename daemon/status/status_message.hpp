// Moved.
#pragma once

#include "services/node_status.hpp"
