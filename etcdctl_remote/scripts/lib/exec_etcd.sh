#!/bin/sh
# A function that starts a program of etcd's in the background: `exec_etcd PROGRAM ... &`. Then `$!` is that program.

# It gets none of our variables but PATH, because etcd takes settings from them. `env -i` would not do: that of older
# uutils forks, so a kill of `$!` would leave the program running.
exec_etcd() {
  for variable in $(export -p | LC_ALL=C sed -n 's/^export \([A-Za-z_][A-Za-z0-9_]*\).*/\1/p'); do
    [ "$variable" = PATH ] || command unset -v "$variable" 2>/dev/null
  done
  export PATH ETCD_UNSUPPORTED_ARCH=arm64
  exec "$@"
}
