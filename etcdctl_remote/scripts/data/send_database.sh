#!/bin/sh
# Print a member's database file and then its SHA-256, as in a snapshot. If etcd changes the file meanwhile, the two do
# not match.
# Arguments: $1 the data directory.
# Writes: nothing.

. lib/as_data_owner.sh

as_data_owner "$1" "$(cat data/send_database.owner.sh)" "$1/member"
