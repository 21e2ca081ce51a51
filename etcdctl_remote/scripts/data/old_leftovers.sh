#!/bin/sh
# Print the size in KiB of what tasks moved aside, and of what a restore prepared and never used.
# Arguments: $1 its least age in days; then the directories to look in.
# Writes: nothing.
#
# The ctime of a directory tells when it was renamed.

days=$1; shift
for place do
  set -- "$place"/moved-aside.* "$place"/restored "$place"/restored.new
  for found do [ ! -d "$found" ] || find "$found" -maxdepth 0 -ctime "+$((days - 1))" -exec du -skx {} +; done
done
