#!/bin/sh
# The patch that delays a client runs a program with this name. Its arguments are a script that starts op-geth.
exec sh "$@"
