#!/bin/sh
# Print the paths of up to 50 files that are named like certificates.
# Arguments: $1 the `USER[:GROUP]...` who reads; then the directories.
# Writes: nothing.
#
# Links are left out: a system's own directory of certificates has hundreds of them.

. lib/as_user.sh

user=$1
shift
as_user "$user" find -H "$@" -maxdepth 1 -type f '(' -name '*.crt' -o -name '*.pem' ')' ! -name '*key.pem' 2>/dev/null |
  sort | head -n 50
