#!/bin/sh
# Remove the rules of `cut.sh` for the addresses that are the arguments; without arguments, all rules of the lab.
# shellcheck disable=SC2086 # `$rule` is many words

for t in iptables ip6tables; do
    $t-save | grep -e '--comment lab-cut' | sed 's/^-A/-D/' | while read -r rule; do
        if test $# -eq 0; then $t -w $rule; continue; fi
        for there in "$@"; do case "$rule " in *" $there/"*) $t -w $rule;; esac; done
    done
done
