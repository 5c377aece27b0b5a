#!/bin/sh
# Prints the flags and the variables of a running op-conductor, as the list that `gate --conductor-settings` reads.
# Usage: print-settings.sh [PID]. Run it as root or as op-conductor's user, on a host or in a container that sees the process.
# A value can be a secret unless it is a number, a duration or a boolean, so every other value is printed as $HIDDEN.
set -eu

pid=${1:-$(pidof op-conductor || true)}
case $pid in
'' | *[!0-9]*)
    echo "error: expected one running op-conductor, found: ${pid:-none}. Pass the id of its process" >&2
    exit 2
    ;;
esac

# Both files are read before anything is printed, because a partial list would look complete.
arguments=$(tr '\0\n' '\n ' <"/proc/$pid/cmdline" && echo .)
variables=$(tr '\0\n' '\n ' <"/proc/$pid/environ")

{
    printf '%s\n' "$variables" | sed -n '/^OP_CONDUCTOR_[A-Za-z0-9_]*=/p'
    # The first line is the program. The last one has kept an empty argument at the end.
    printf '%s\n' "$arguments" | sed '1d;$d'
} | awk '
    /^--?[a-z][a-z0-9._-]*$/ { print; next }
    {
        name = match($0, /^(--?[a-z][a-z0-9._-]*|OP_CONDUCTOR_[A-Za-z0-9_]*)=/) ? substr($0, 1, RLENGTH) : ""
        value = substr($0, length(name) + 1)
        if (value == "") {
            value = "\"\""
        } else if (value !~ /^([0-9]+|([0-9.]+(ns|us|ms|s|m|h))+|[tT](rue)?|TRUE|[fF](alse)?|FALSE|net|admin)$/) {
            value = "$HIDDEN"
        }
        print name value
    }'
