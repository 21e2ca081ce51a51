#!/bin/sh
# A function that records which member a host is.

. lib/durable.sh

# $1 the marker, $2 the identity's file, $3 its content. A full disk must not hold up a restore.
mark_member() {
  durable_write "$2" "$3" 2>/dev/null || durable_overwrite "$2" "$3" || return
  [ "$(readlink -- "$1")" = "${2##*/}" ] || durable_link "${2##*/}" "$1"
}
