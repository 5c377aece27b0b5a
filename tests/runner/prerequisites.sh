# shellcheck shell=bash
# Checks for the programs that the tests need. As root on Debian, it installs the missing ones. Elsewhere it exits with
# status 2 and names what to install.

APT_IS_UPDATED=

# missing REQUIREMENT HINT
missing() {
    echo "error: the tests need $1" >&2
    echo "hint: $2" >&2
    exit 2
}

is_root() {
    [ "$(id -u)" = 0 ]
}

has_program() {
    command -v "$1" >/dev/null
}

can_install_packages() {
    is_root && has_program apt-get
}

update_package_lists() {
    if [ -z "$APT_IS_UPDATED" ]; then
        apt-get update -qq
        APT_IS_UPDATED=1
    fi
}

install_packages() {
    echo "Installing $*"
    update_package_lists
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" >/dev/null
}

# need PROGRAM [PACKAGE...]: the Debian package has the name of the program unless packages are given.
need() {
    local program=$1
    shift
    if ! has_program "$program" && can_install_packages; then
        install_packages "${@:-$program}"
    fi
    has_program "$program" || missing "$program" "install it and put it on the PATH"
}

need_linux() {
    [ "$(uname -s)" = Linux ] || missing "Linux" "on this system, run \`cargo test\`, which needs only Rust"
}

need_rust() {
    has_program cargo || missing "Rust" "install it with rustup (https://rustup.rs)"
    cargo --version || missing "the Rust version of rust-toolchain.toml" "run: rustup toolchain install"
    need cc gcc libc6-dev
}

need_go() {
    need go golang-go
    # From 1.21 on, Go downloads the version that go.mod asks for, unless GOTOOLCHAIN forbids it.
    (cd oracle && go version) || missing "the Go version of oracle/go.mod" "found $(GOTOOLCHAIN=local go version)"
}

need_fuse() {
    if [ ! -e /dev/fuse ]; then
        modprobe fuse 2>/dev/null || true
    fi
    [ -e /dev/fuse ] || missing "/dev/fuse" "load the kernel module fuse, or give the container this device"
}

# Up to Debian 12, promtool is a part of the package prometheus, whose installation starts a server. The package is
# therefore only unpacked, into the scratch directory of this run.
need_promtool() {
    local package=promtool dir=$SCRATCH/promtool
    if ! has_program promtool && can_install_packages; then
        update_package_lists
        apt-get download --print-uris "$package" >/dev/null 2>&1 || package=prometheus
        echo "Unpacking promtool from the package $package"
        mkdir "$dir"
        (cd "$dir" && apt-get download -qq -o APT::Sandbox::User=root "$package")
        dpkg-deb --extract "$dir"/*.deb "$dir"
        PATH=$PATH:$dir/usr/bin
    fi
    has_program promtool || missing "promtool" "install it and put it on the PATH"
}

need_round_trip_prerequisites() {
    need_linux
    need_rust
    need_go
    need setsid util-linux
    need_docker
}

need_extended_prerequisites() {
    need_linux
    is_root || missing "root, for mounts, namespaces and file owners" "run the script as root"
    need_round_trip_prerequisites
    need_fuse
    # Crash injection, mounts and namespaces.
    need strace
    need mount
    need unshare util-linux
    need ip iproute2
    # The commands that the program prints, and those in the guides.
    need curl
    need jq
    # Completions and prompts.
    need zsh
    need fish
    need script bsdutils
    # Archives that another tool packed.
    need zstd
    # The environments in which op-conductor runs, and a wrong clock.
    need tmux
    need supervisord supervisor
    need faketime
    need setfacl acl
    # Network partitions.
    need iptables
    # The alert rules and the metrics.
    need_promtool
}
