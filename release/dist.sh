#!/usr/bin/env bash
# Makes the packages of a release in dist/: for each target an archive with the program, completions, man pages and licences,
# for Linux a .deb too; the bill of materials; SHA256SUMS. The same commit gives the same bytes.
# Usage: release/dist.sh [TARGET...]; without one, that of this machine. As `just dist`.
set -euo pipefail
cd "$(dirname "$0")/.."

name=op-conductor-init
version=$(sed -n '/^version = /{s/.*"\(.*\)"/\1/p;q;}' Cargo.toml)
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH CARGO_TERM_COLOR=never TZ=UTC LC_ALL=C
host=$(rustc -vV | sed -n 's/^host: //p')
build=target/dist
tar=$(command -v gtar || echo tar)
# Older releases of macOS have only shasum.
command -v sha256sum >/dev/null || sha256sum() { shasum -a 256 "$@"; }

missing() {
    echo "release/dist.sh needs $1: $2" >&2
    exit 2
}

need_tools() {
    local tool
    "$tar" --version | grep GNU >/dev/null || missing "GNU tar" "on macOS: brew install gnu-tar"
    for tool in cargo-about cargo-cyclonedx cargo-deb; do
        command -v $tool >/dev/null || missing $tool "cargo install --locked $tool$([ $tool = cargo-about ] && echo ' --features cli')"
    done
}

# Completions, man pages, licences and notices: the same for all targets, made by a program that runs here.
extras() {
    local program=$1 place=$2 shell
    mkdir -p "$place/completions" "$place/man"
    for shell in bash zsh fish; do
        "$program" completions $shell >"$place/completions/$name.$shell"
    done
    "$program" man --output-dir "$place/man" >/dev/null
    gzip -9n "$place"/man/*.1
    cargo about generate --frozen --features gate --config release/about.toml --output-file "$place/THIRD-PARTY.txt" release/about.hbs
    cp README.md CHANGELOG.md LICENSE-APACHE LICENSE-MIT "$place"
    cp -R docs "$place/docs"
}

# archive DIRECTORY: a .tar.gz without times, owners and an order of its own.
archive() {
    "$tar" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX \
        -C "$(dirname "$1")" -c "$(basename "$1")" | gzip -9n >"dist/$(basename "$1").tar.gz"
}

package() {
    local target=$1 place
    place=$build/$name-$version-$target
    rm -rf "$place"
    cp -r "$build/extras" "$place"
    cp "$build/$target/release/$name" "$place/"
    archive "$place"
    case $target in
    *-linux-*) CARGO_TARGET_DIR=$build cargo deb --quiet --no-build --no-strip --target "$target" --output dist/ ;;
    esac
}

need_tools
# Notices and the bill of materials name the dependencies of all platforms.
cargo fetch --quiet --locked
[ $# -gt 0 ] || set -- "$host"
rm -rf dist && mkdir dist
for target in "$@"; do release/compile.sh "$target"; done
rm -rf "$build/extras"
# The program of this machine writes the man pages.
extras "$(release/compile.sh)" "$build/extras"
for target in "$@"; do package "$target"; done
cargo cyclonedx --quiet --format json --features gate --target all --override-filename "$name-$version.cdx"
# References have the path of this machine.
sed "s#path+file://$PWD#path+file:///$name#g" "$name-$version.cdx.json" >"dist/$name-$version.cdx.json"
rm -f "$name-$version.cdx.json" "tests/model/$name-$version.cdx.json"
(cd dist && sha256sum -- * >SHA256SUMS && cat SHA256SUMS)
