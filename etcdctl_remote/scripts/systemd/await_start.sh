#!/bin/sh
# Wait three seconds at most for a start that is under way. A gate sees afterwards whether it succeeded.
# Arguments: $1 the unit.
# Writes: starts the unit, if it has ended meanwhile.

timeout 3 systemctl start "$1" || :
