#!/usr/bin/env bash
# Prints the section of one release in CHANGELOG.md. Its links to the manual get BASE_URL, because a release page is not in the tree.
# Usage: release/notes.sh VERSION BASE_URL
set -euo pipefail
cd "$(dirname "$0")/.."

notes=$(awk -v version="$1" '$1 == "##" { is_wanted = $2 == version; next } is_wanted' CHANGELOG.md)
if [ -z "$notes" ]; then
    echo "error: CHANGELOG.md has no section for $1" >&2
    exit 1
fi
printf '%s\n' "${notes//"](docs/"/"]($2/docs/"}"
