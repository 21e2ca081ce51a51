#!/bin/sh
# Print the certificates in use, and the sums, modes and owners of their keys.
# Arguments: those of `lib/layout.sh`. The installed unit's directory of the configuration counts if it names another.
# Writes: nothing.
#
# A file that is bigger than any bundle is no certificate, and is not sent.

. lib/basics.sh
. lib/layout.sh

# $1 a line of the unit. Sets `named` to the directory of the configuration, if the line has the certificate.
read_directory() {
  case ${1#"${1%%[! ]*}"} in
    --cert-file=/*/"$current"/*)
      named=${1#*=}
      named=${named%/"$current"/*}
      ;;
  esac
}

print_certificate() {
  printf '%s|' "${1#./}"
  base64 -w0 <"$1"
  echo
}

ask_systemd 2>/dev/null
installed=$(cat -- "$unit_file" 2>/dev/null)
named=''
each_line "$installed" read_directory
find_value "$installed" Environment=ETCDCTL_REMOTE_DIGEST=
section facts
date +clock=%s.%N
printf '%s\n' "config=${named:-$config}" "wanted=$value" "MainPID=$pid" "started=$digest"
if cd "${named:-$config}/$current" 2>/dev/null; then
  section stat
  stat -L -c '%n|%a|%U|%G' -- *.crt *.key 2>/dev/null
  section sums
  sha256sum -- *.key 2>/dev/null
  section certificates
  each_line "$(find -L ./*.crt -maxdepth 0 -type f -size -262145c 2>/dev/null)" print_certificate
fi
section end
exit 0
