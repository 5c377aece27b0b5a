#!/usr/bin/env bash
# Publishes one image for all platforms from the archives of `just dist`, and one for jobs of CI (:VERSION-ci, with a shell and
# the client of Docker), logged in to the registry as you are.
# Usage: docker/publish.sh DIST REPOSITORY VERSION, as in docker/publish.sh dist registry.example/op-conductor-init 0.2.0
set -euo pipefail
[ $# = 3 ] || { sed -n '2,4s/^# //p' "$0" >&2; exit 2; }
dist=$(realpath "$1") repository=$2 version=$3
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# With an attestation, Docker 29 pushes each image as a list, which `docker manifest create` refuses.
export BUILDX_NO_DEFAULT_ATTESTATIONS=1

# As push does, to try it out.
case $repository in localhost:* | 127.0.0.1:*) plain=--insecure ;; *) plain= ;; esac
images=() ci_images=()
for platform in amd64:x86_64 arm64:aarch64; do
    architecture=${platform%%:*}
    directory=op-conductor-init-$version-${platform##*:}-unknown-linux-gnu
    image=$repository:$version-$architecture
    mkdir "$work/$architecture"
    tar -xzf "$dist/$directory.tar.gz" -C "$work/$architecture" --strip-components 1 "$directory/op-conductor-init"
    cp Dockerfile "$work/$architecture"
    install -d -m 1777 "$work/$architecture/root/tmp"
    docker build --quiet --platform "linux/$architecture" --tag "$image" \
        --build-arg "VERSION=$version" --build-arg "REVISION=$(git rev-parse HEAD)" "$work/$architecture" >/dev/null
    docker push --quiet "$image"
    images+=("$image")
    cp ci.Dockerfile ../docs/ci/check.sh ../docs/ci/images.sh "$work/$architecture"
    docker build --quiet --pull --platform "linux/$architecture" --tag "$image-ci" --file "$work/$architecture/ci.Dockerfile" \
        "$work/$architecture" >/dev/null
    docker push --quiet "$image-ci"
    ci_images+=("$image-ci")
done
# publish_all TAG IMAGE...: one name for the images of all platforms.
publish_all() {
    docker manifest create $plain "$repository:$1" "${@:2}" >/dev/null
    docker manifest push --purge $plain "$repository:$1"
}
publish_all "$version" "${images[@]}"
publish_all latest "${images[@]}"
publish_all "$version-ci" "${ci_images[@]}"
