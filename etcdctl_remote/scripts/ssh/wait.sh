#!/bin/sh
# Wait as the login user for the line that begins a command, and run it. Ends with its input if none comes.
# Arguments: none.
# Writes: what the command writes.
#
# The rules of `ssh/boot.sh` hold here too: this is one word for any login shell.

IFS= read -r line || exit
eval "$line"
