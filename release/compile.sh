#!/usr/bin/env bash
# Compiles the program as releases and images have it, with `gate`, and prints where it is: on Linux it is static, so it runs on any
# distribution and in an image from scratch. The same commit gives the same bytes.
# Usage: release/compile.sh [TARGET]; without one, for this machine.
set -euo pipefail
cd "$(dirname "$0")/.."

build=target/dist
host=$(rustc -vV | sed -n 's/^host: //p')
target=${1:-$host}
# Paths of this machine don't belong in the program.
cargo=${CARGO_HOME:-$HOME/.cargo}
remap="--remap-path-prefix=$PWD=. --remap-path-prefix=$cargo=cargo"

missing() {
    echo "release/compile.sh needs $1: $2" >&2
    exit 2
}

case $target in *-linux-*) static="-C target-feature=+crt-static" ;; *) static="" ;; esac
# Some dependencies have parts in C: these could have paths and the time in them.
settings=("CFLAGS_${target//-/_}=-ffile-prefix-map=$PWD=. -ffile-prefix-map=$cargo=cargo" SOURCE_DATE_EPOCH=0)
# The symbols are stripped here and not in Cargo.toml, because profilers need them in the other release builds.
settings+=(CARGO_PROFILE_RELEASE_STRIP=symbols)
# The linker is called through the C compiler. For this machine none is set: that would count for build scripts too, and all of
# them would be compiled again for the next target.
case $target in
"$host" | *-apple-darwin) compiler=cc ;;
aarch64-unknown-linux-gnu) compiler=aarch64-linux-gnu-gcc ;;
x86_64-unknown-linux-gnu) compiler=x86_64-linux-gnu-gcc ;;
*) missing "a C compiler for $target" "this target is not supported" ;;
esac
command -v "$compiler" >/dev/null || missing "$compiler" "on Debian: apt-get install gcc-${target%%-*}-linux-gnu"
if [ "$compiler" != cc ]; then
    upper=$(printf %s "${target//-/_}" | tr '[:lower:]' '[:upper:]')
    settings+=("CC_${target//-/_}=$compiler" "CARGO_TARGET_${upper}_LINKER=$compiler")
fi
# --target keeps the flags away from build scripts, which can't be static.
env "${settings[@]}" RUSTFLAGS="$static $remap" \
    cargo build --locked --release --features gate --target "$target" --target-dir "$build"
echo "$PWD/$build/$target/release/op-conductor-init"
