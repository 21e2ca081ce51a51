#!/bin/sh
# Names the first arguments of a script, `Layout.arguments`, and shifts them away. `$wal` may be empty. `$current` and
# `$marker` are names below `$config`, which an installed unit may correct.
# shellcheck disable=SC2034 # no script needs all of them

bin=$1
config=$2
data=$3
wal=$4
current=$5
marker=$6
unit_file=$7
releases=$8
own=$9
shift 9
