#!/bin/sh
# Print the files of an old installation that turn on etcd's `force-new-cluster`: as a flag, a variable or in YAML.
# Arguments: files and directories.
# Writes: nothing.

on='^[^#;]*(force[-_]new[-_]cluster["'\'']? *[=:] *["'\'']?[1ty]|-force-new-cluster([^=]|$))'
grep -rlsiIE -D skip -e "$on" -- "$@"
exit 0
