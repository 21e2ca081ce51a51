#!/bin/sh
# Print the certificates in use, and the sums, modes and owners of their keys.
# Arguments: $1 the directory of the configuration; the installed unit's counts if it names another.
# Writes: nothing.
#
# A file that is bigger than any bundle is no certificate, and is not sent.

. lib/section.sh

unit=/etc/systemd/system/etcd.service
told=$(sed -n 's|^ *--cert-file=\(/.*\)/pki/current/.*|\1|p' "$unit" 2>/dev/null | head -n 1)
show=$(systemctl show etcd.service -p MainPID -p ActiveState 2>/dev/null)
pid=${show##*MainPID=}; pid=${pid%%[!0-9]*}
section facts; date +clock=%s.%N
printf 'config=%s\n' "${told:-$1}"
printf 'wanted='; sed -n 's/^Environment=ETCDCTL_REMOTE_DIGEST=//p' "$unit" 2>/dev/null | head -n 1; echo
printf '%s\n' "$show"
if [ "${pid:-0}" != 0 ]; then
  tr '\0' '\n' <"/proc/$pid/environ" 2>/dev/null | sed -n 's/^ETCDCTL_REMOTE_DIGEST=/started=/p'
fi
if cd "${told:-$1}/pki/current" 2>/dev/null; then
  section stat; stat -L -c '%n|%a|%U|%G' -- *.crt *.key 2>/dev/null
  section sums; sha256sum -- *.key 2>/dev/null
  section certificates
  for f in *.crt; do
    [ -f "$f" ] && [ "$(stat -L -c %s "$f")" -le 262144 ] && { printf '%s|' "$f"; base64 -w0 <"$f"; echo; }
  done
fi
section end
exit 0
