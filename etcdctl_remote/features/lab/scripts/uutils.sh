#!/bin/sh
# After `customise.sh`: put uutils in the place of GNU coreutils, and sudo-rs in that of sudo, as newer Ubuntu has them.

for program in /usr/lib/cargo/bin/coreutils/* /usr/lib/cargo/bin/sudo; do
    [ -x "$program" ]
    [ ! -e "/usr/bin/${program##*/}" ] || /usr/lib/cargo/bin/coreutils/ln -sf "$program" /usr/bin/
done
