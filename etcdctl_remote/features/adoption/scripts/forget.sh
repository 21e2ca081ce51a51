#!/bin/sh
# Remove the links and the wrapper of an adoption that was undone, and put back the programs that they replaced.
# Arguments: $1 the record, $2 the directory of our releases; then the paths of the programs.
# Writes: those paths.

. lib/adoption.sh
. lib/durable.sh

set -eu
record=$1
releases=$2
shift 2
put_back "$record/programs"
for path; do
  [ ! -e "$record/programs/$(printf %s "$path" | tr / '|')" ] || continue
  case $(readlink -- "$path" || head -n 2 -- "$path" 2>/dev/null) in
    "$releases"/v* | *"Written by etcdctl-remote"*) durable_remove "$path" ;;
  esac
done
