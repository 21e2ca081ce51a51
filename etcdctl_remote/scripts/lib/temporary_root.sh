#!/bin/sh
# A function that gives us the user root in a temporary etcd, whatever users and passwords its data has.

# $1 a self-signed certificate named root, a comma, and its key, both in base64. Writes them to `$pki`, as CA, server
# and client. The key protects nothing: that etcd listens only on sockets in a private directory.
temporary_root() {
  pki=$PWD/pki
  mkdir -- "$pki" || return
  for name in ca server etcdctl; do
    printf %s "${1%,*}" | base64 -d >"$pki/$name.crt" && printf %s "${1#*,}" | base64 -d >"$pki/$name.key" || return
  done
}
