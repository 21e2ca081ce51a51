#!/bin/sh
# A function that divides an answer into named parts.

# $1 the name of the part that follows
section() {
  printf '\n@@%s\n' "$1"
}
