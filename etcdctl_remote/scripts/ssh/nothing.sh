#!/bin/sh
# Do nothing. It is sent as if it held keys, to learn early whether keys would be refused.
# Arguments: none.
# Writes: nothing.

:
