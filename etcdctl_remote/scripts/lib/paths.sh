#!/bin/sh
# Functions that describe the files and directories that a plan asks about. Part of `observe/host.sh`, whose variables
# they use.

# The paths.
describe_paths() {
  section user
  getent group "$user" >/dev/null && id -u "$user" 2>/dev/null
  section stat
  stat -c '%n|%F|%a|%U|%G' -- "$@" 2>/dev/null
  section others
  for path; do
    other_entry "$path"
  done
  section links
  find "$@" -maxdepth 0 -type l ! -lname "*$nl@@*" -printf '%p|%l\n' 2>/dev/null
  user_files=''
  parent=''
  # Only the files in root's directories stay in the arguments.
  for path; do
    if [ -f "$path" ] && [ ! -L "$path" ]; then
      [ "${path%/*}" = "$parent" ] || {
        parent=${path%/*}
        find_user_directory "$parent"
      }
      if [ -z "$user_directory" ]; then
        set -- "$@" "$path"
      else
        user_files=$user_files$path$nl
      fi
    fi
    shift
  done
  print_sums "$@"
  print_texts "$@"
  print_revocation_lists "$@"
}

print_sums() {
  section sums
  [ $# -gt 0 ] && sha256sum -- "$@"
  # shellcheck disable=SC2016 # the inner shell expands it
  each_as_owner 'printf "%s  %s\n" "$(head -c 67108864 -- "$1" | sha256sum | head -c 64)" "$1"'
}

# Texts are for diffs, so a big file gives none.
print_texts() {
  section texts
  [ $# = 0 ] || each_line "$(find "$@" -maxdepth 0 -size -65537c ! -name '*.key' ! -name '*.crt' ! -name '*.crl')" print_text
  # shellcheck disable=SC2016 # the inner shell expands it
  each_as_owner 'case $1 in *.key|*.crt|*.crl) ;; *)
  [ "$(stat -c %s "$1")" -le 65536 ] && printf "%s|%s\n" "$1" "$(head -c 65536 -- "$1" | base64 -w0)" ;;
esac'
}

print_text() {
  printf '%s|' "$1"
  $pack <"$1" | base64 -w0
  echo
}

print_revocation_lists() {
  section lists
  for path; do
    case $path in
      */"${current##*/}"/*.crl)
        [ "$(stat -c %s "$path")" -le 1048576 ] && {
          printf '%s|' "$path"
          base64 -w0 "$path"
          echo
        }
        ;;
    esac
  done
}

# $1 a shell program. Runs it for each file in another user's directory, as that user.
each_as_owner() {
  [ -z "$user_files" ] || printf %s "$user_files" | while IFS= read -r path; do
    as_owner "${path%/*}" sh -c "[ -r \"\$1\" ] && $1" sh "$path"
  done
}

# $1 a directory. Prints one name in it that none of our tasks or etcd creates; other directories are not searched.
other_entry() {
  case $1 in
    "$wal"/.)
      ! has_other_files "$1" wal || print_safe "$1|$other_name"
      return
      ;;
    */.)
      ! has_other_files "$1" member || print_safe "$1|$other_name"
      return
      ;;
    "$releases" | */"$pki") ;;
    "$config")
      [ -z "$(other_entry "$1/$pki")" ] || {
        print_safe "$1|$pki"
        return
      }
      ;;
    *) return ;;
  esac
  for entry in "$1"/* "$1"/.[!.]*; do
    name=${entry##*/}
    case $name in
      '*' | '.[!.]*' | pki | current | identity | member | before-restore | etcdctl.env | backup.sh | v[0-9]* | etcd-v[0-9]*) ;;
      lost+found | .etcdctl-remote.*) ;;
      ????????????????)
        case $name in
          *[!0-9a-f]*)
            print_safe "$1|$name"
            return
            ;;
        esac
        ;;
      *)
        print_safe "$1|$name"
        return
        ;;
    esac
  done
}
