#!/bin/sh
# Print the certificates in use, and the sums, modes and owners of their keys.
# Arguments: those of `lib/layout.sh`. The installed unit's directory of the configuration counts if it names another.
# Writes: nothing.
#
# A file that is bigger than any bundle is no certificate, and is not sent.

. lib/basics.sh
. lib/layout.sh

ask_systemd 2>/dev/null
installed=$(cat -- "$unit_file" 2>/dev/null)
named=$(printf '%s\n' "$installed" | sed -n "s|^ *--cert-file=\(/.*\)/$current/.*|\1|p" | head -n 1)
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
  for file in *.crt; do
    [ -f "$file" ] && [ "$(stat -L -c %s "$file")" -le 262144 ] && {
      printf '%s|' "$file"
      base64 -w0 <"$file"
      echo
    }
  done
fi
section end
exit 0
