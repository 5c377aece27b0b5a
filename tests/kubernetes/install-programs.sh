#!/usr/bin/env bash
# Unpacks the programs of the test cluster into a directory, from conda-forge and from the host's apt sources.
# Nothing is installed on the host.
set -euo pipefail

mkdir -p "${1:?usage: install-programs.sh DIRECTORY}"
cd "$1"
if [ -e complete ]; then
    exit
fi

micromamba create --quiet --yes --prefix "$PWD/conda" --override-channels --channel conda-forge \
    kubernetes-server=1.34 kubernetes-node=1.34 kubernetes-client=1.34 coredns rclone

apt-get download -qq busybox-static containernetworking-plugins etcd-server
for package in ./*.deb; do
    dpkg --extract "$package" debian
done

mkdir -p bin
ln -sf "$PWD"/conda/bin/{kube-apiserver,kube-controller-manager,kube-scheduler,kubelet,kubectl,coredns,rclone} bin/
ln -sf "$PWD/debian/usr/bin/etcd" "$(find "$PWD/debian" -type f -path '*/bin/busybox')" bin/
ln -sfn debian/usr/lib/cni cni
touch complete
