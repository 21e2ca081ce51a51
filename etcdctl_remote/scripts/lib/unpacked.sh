#!/bin/sh
# Functions that tell whether a release is installed and intact.

# $1 a program: whether it can be started at all
runs() {
  [ -s "$1" ] && [ -x "$1" ]
}

# $1 a release's directory: whether it was unpacked completely, and its binaries have not changed since
unpacked() {
  [ -e "$1/.complete" ] && runs "$1/etcd" && runs "$1/etcdctl" &&
    [ ! "$1/etcd" -nt "$1/.complete" ] && [ ! "$1/etcdctl" -nt "$1/.complete" ]
}
