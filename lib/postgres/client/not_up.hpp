// Transitional: include this one instead.
#pragma once

#include "postgres/client/connection.hpp"
