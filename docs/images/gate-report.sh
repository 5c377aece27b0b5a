#!/usr/bin/env bash
# Runs `gate` on a release whose former leader keeps sequencing, and saves its whole HTML report as gate-report.png.
# It needs Go, Docker and Chromium. PROGRAM names a build of op-conductor-init with `gate`.
set -euo pipefail
cd "$(dirname "$0")/../.."

if [ -z "${PROGRAM:-}" ]; then
    cargo build --features gate
    PROGRAM=${CARGO_TARGET_DIR:-target}/debug/op-conductor-init
fi
image=my-conductor:bug
if docker image inspect "$image" >/dev/null 2>&1; then
    echo "error: the image $image exists already, and this script would replace it" >&2
    exit 2
fi
scratch=$(mktemp -d)
trap 'docker rmi "$image" >/dev/null 2>&1; rm -r "$scratch"' EXIT

oracle/build.sh op-conductor:v0.9.4
cp oracle/bin/op-conductor-v0.9.4 "$scratch/main"
CGO_ENABLED=0 go build -C oracle -o "$scratch/broken" ./broken
printf '%s\n' 'FROM scratch' 'COPY main broken /' 'ENTRYPOINT ["/broken", "never-stops-sequencer"]' >"$scratch/Dockerfile"
docker build --quiet --tag "$image" "$scratch"

status=0
"$PROGRAM" gate --sample --target "$image" --checks transfer --html "$scratch/report.html" || status=$?
if [ "$status" != 1 ]; then
    echo "error: gate has exited with $status instead of failing the release" >&2
    exit 1
fi

# Unfold the timeline, and let the page report its height in its title.
sed -i 's/<details><summary>Timelines/<details open><summary>Timelines/' "$scratch/report.html"
echo '<script>document.title = document.documentElement.scrollHeight</script>' >>"$scratch/report.html"
flags=(--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking --disable-component-update --disable-sync
    --hide-scrollbars --user-data-dir="$scratch/profile")
# Chromium does not start as root with its sandbox.
[ "$(id -u)" != 0 ] || flags+=(--no-sandbox)
height=$(chromium "${flags[@]}" --window-size=1000,600 --dump-dom "file://$scratch/report.html" 2>/dev/null |
    sed -n 's/.*<title>\([0-9][0-9]*\)<\/title>.*/\1/p')
chromium "${flags[@]}" --window-size="1000,$height" --screenshot=docs/images/gate-report.png "file://$scratch/report.html" 2>/dev/null
