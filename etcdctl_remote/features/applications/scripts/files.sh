#!/bin/sh
# Print what an application finds at some paths: a section for each, with lines of `key=base64`.
# Arguments: $1 its `USER[:GROUP]...`; $2 its process id, or 0; then the paths.
# Writes: nothing.
#
# Its settings choose the paths, so they are read with its rights. Of a private key, only the public part is printed.

. lib/etcd_view.sh
. lib/say.sh
. lib/section.sh

# $1 a file that the application can read
describe_content() {
  as_user "$user" grep -aoE -e '-----END [A-Z ]*PRIVATE KEY-----|^Proc-Type: 4,ENCRYPTED' -- "$1" | say key_labels
  as_user "$user" openssl pkey -pubout -passin pass: -in "$1" </dev/null | say public_key
}

# $1 a path that the application cannot reach. Prints the first directory on the way that it may not enter.
print_closed_directory() {
  closed=
  above=$(readlink -f -- "$1")
  while [ "$above" != "${above%/*}" ]; do
    above=${above%/*}
    as_user "$user" test -x "$above/" || closed=$above
  done
  printf %s "$closed"
}

# $1 a path
describe() {
  if [ ! -e "$1" ]; then
    echo missing | say state
  elif ! as_user "$user" test -e "$1"; then
    echo hidden | say state
    print_closed_directory "$1" | say obstacle
  elif ! as_user "$user" test -r "$1"; then
    echo denied | say state
    stat -L -c '%U:%G, mode %a' -- "$1" | say obstacle
  elif [ -d "$1" ]; then
    echo directory | say state
    as_user "$user" find "$1/" -mindepth 1 -maxdepth 1 -printf '%f\n' | say entries
  else
    echo file | say state
    [ ! -f "$1" ] || describe_content "$1"
  fi
}

exec 2>/dev/null
user=$1
pid=$2
shift 2
enter_view
number=0
for file; do
  section "$number"
  find_file "$file"
  describe "$found"
  number=$((number + 1))
done
