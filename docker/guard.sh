#!/bin/sh
# Starts the guard, with real-time priority if the engine allows it. "replctl doctor" warns if not.
/usr/libexec/repld/chrt --rr --pid 1 $$ 2>/dev/null
exec /usr/libexec/repld/repld-guard "$@"
