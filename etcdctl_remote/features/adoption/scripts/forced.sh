#!/bin/sh
# Print the files of an old installation that turn on etcd's `force-new-cluster`: as a flag, a variable or in YAML.
# Arguments: files and directories.
# Writes: nothing.

pattern='^[[:space:]]*([^#;[:space:]][^#]*)?(force[-_]new[-_]cluster["'\'']? *[=:] *["'\'']?([1ty]|on)|-force-new-cluster([^=]|$))'
grep -RlsiIE -D skip -e "$pattern" -- "$@"
# The units among them may name further files.
grep -RhsI -D skip -e '^EnvironmentFile=' -- "$@" | while IFS='=' read -r _ file; do
  grep -lsiIE -D skip -e "$pattern" -- "${file#-}" /dev/null
done
exit 0
