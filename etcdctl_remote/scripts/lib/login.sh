#!/bin/sh
# A function for clusters whose etcd takes no user from our certificate. There a password is beside its key.

# etcdctl's arguments. Unless they name a user, etcdctl logs in with that password from now on, if there is one.
log_in() {
  password_file=
  for word; do
    case $word in
      --key=*/etcdctl.key) password_file=${word#*=} ;;
      --user | --user=*) return 0 ;;
    esac
  done
  password_file=${password_file%/*}/login.key
  if [ "$password_file" != /login.key ] && [ -r "$password_file" ]; then
    read -r ETCDCTL_USER <"$password_file"
    export ETCDCTL_USER
  fi
}
