#!/bin/sh
# Succeed if sudo is installed.
# Arguments: none.
# Writes: nothing.

command -v sudo
