#!/bin/sh
# A function that passes a snapshot on, compressed if that is faster: see `remote/compression.py`.

# On a slow line, gzip is tried on the first MiB. It must save a fifth, and be faster than the line by as much. That part
# waits in a variable, since a snapshot is never stored on the disk. gzip runs at a lower priority than etcd.
compressed() {
  [ -n "${LINE_SPEED-}" ] || {
    cat
    return
  }
  part=$(head -c 1048576 | base64 -w0)
  most=838860
  began=$(date +%s%N)
  left=$(first_part | nice gzip -1 | wc -c)
  took=$((($(date +%s%N) - began) / 1000))
  if [ "$left" -gt 0 ] && [ "$left" -le $most ] && [ $((took * LINE_SPEED / 1000000)) -le $most ]; then
    {
      first_part
      cat
    } | nice gzip -1
  else
    first_part
    cat
  fi
}

first_part() {
  printf %s "$part" | base64 -d
}
