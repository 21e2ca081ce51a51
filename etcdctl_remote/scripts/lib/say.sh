#!/bin/sh
# A function that prints any bytes as one line, `key=base64`.

# $1 the key; the value comes on standard input
say() {
  printf '%s=' "$1"
  head -c 65536 | base64 -w0
  echo
}
