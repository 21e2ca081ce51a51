#!/bin/sh
# Print the lines of etcd's journal that contain one of some texts, newest first, thinned out if there are many.
# Arguments: $1 how many seconds back, $2 the seconds that this may take, $3 the texts, with | between them, $4 the unit.
# Writes: nothing.
#
# A text may have two parts with & between them, and a line must then contain both. A text that begins with !
# drops its lines, so that no later text finds them.
# Of each text, three lines in a second and a thousand in all are kept. The last lines say how many other lines of the
# last minute may be warnings, and whether time ran out.
# shellcheck disable=SC2016 # awk's variables

command -v awk >/dev/null || {
  echo "there is no awk command" >&2
  exit 1
}
{ timeout "$2" nice journalctl -q --no-pager --all -r -u "${4:-etcd.service}" -o short-unix --since="-$1s" || echo cut; } |
  awk -v texts="$3" -v minute_ago=$(($(date +%s) - 60)) '
    BEGIN {
      count = split(texts, text, "|")
      for (i = 1; i <= count; i++) {
        drops[i] = sub(/^!/, "", text[i])
        last = split(text[i], parts, "&")
        text[i] = parts[1]
        also[i] = parts[last]
      }
    }
    /cut$/ {
      cut = 1
      next
    }
    /^[0-9]/ {
      cut = 0
      oldest = $1
      second = substr($1, 1, index($1, "."))
      for (i = 1; i <= count; i++) {
        if (!index($0, text[i]) || !index($0, also[i])) continue
        if (drops[i]) break
        if (last_second[i] != second) in_second[i] = 0
        last_second[i] = second
        if (++in_second[i] <= 3 && ++in_all[i] <= 1000) print substr($0, 1, 3000)
        if (in_all[i] == 1001 && !thinned) thinned = $1
        break
      }
      if (count < i && minute_ago < $1 && !index($0, "\"level\":\"info\"")) others++
    }
    END {
      if (others) print "other lines", others
      if (cut || thinned) print "incomplete before", thinned ? thinned : oldest
    }' | gzip -1
