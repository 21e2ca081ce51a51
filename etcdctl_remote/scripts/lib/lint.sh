#!/bin/sh
# Functions that lint a unit with systemd-analyze.

numbered='^[^:]+:[0-9]+: '

# Releases of systemd count lines in three ways. So the linted copy has no comments, empty lines or continued lines, and
# a number means one line. $1 the unit; the files beside it are copied too.
lint_copy() {
  mkdir -p -- "${1%/*}/lint"
  for file in "${1%/*}"/*.*; do
    sed '/^[[:space:]]*[#;]/d;/^[[:space:]]*$/d' <"$file" |
      sed -e ':next' -e '/^\(.*[^\\]\)\{0,1\}\(\\\\\)*\\$/{N;s/\\\n/ /;b next' -e '}' >"${1%/*}/lint/${file##*/}"
  done
}

# Prints the complaints about the lines of one file; each begins with file and line number. All count, because their
# words change with systemd's versions. Only polite ones ("please use MemoryMax=") do not: such a line still works.
complaints() {
  printf '%s\n' "$said" | grep -F -e "$1" | grep -E "$numbered" | sed '/: .*[Ii]gnor/b;/: .*[Pp]lease/d'
}

# $1 a program that may still be missing, or nothing; $2 lines that may be ignored; $3 the unit. Exit 78: it is refused.
lint() {
  lint_copy "$3" || exit
  unit=${3%/*}/lint/${3##*/}
  said=$(SYSTEMD_LOG_LEVEL=warning systemd-analyze verify --man=no "$unit" 2>&1) || {
    missing="Command $1 is not executable"
    why=$said
    case $said in
      *"$missing"*) why=$(printf '%s\n' "$said" | grep -F -e "${3##*/}" | grep -vF -e "$missing" | grep -vE "$numbered") ;;
    esac
    [ -z "$why" ] || {
      echo "$why" >&2
      exit 78
    }
  }
  judged=$(complaints "$unit:" | while IFS= read -r complaint; do
    complaint=${complaint#"$unit:"}
    line=$(sed -n "${complaint%%:*}p" "$unit")
    if printf '%s\n' "$line" | grep -qxF -e "$2"; then
      echo "without $line"
    else
      echo "bad $line:${complaint#*:}"
    fi
  done)
  bad=$(printf '%s\n' "$judged" | sed -n 's/^bad //p')
  [ -z "$bad" ] || {
    echo "systemd would ignore $bad" >&2
    exit 78
  }
}

# The units; `$ignorable` has the lines that may be ignored.
lint_each() {
  for each; do
    (
      set +eu
      lint '' "${ignorable-}" "$each"
    ) || exit
  done
}
