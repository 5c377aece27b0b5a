#!/usr/bin/env bash
# Mounts the file systems of one host, and becomes its systemd. hosts.sh starts this script in new namespaces.
# Usage: boot.sh ROOT
set -euo pipefail
root=$1

if [ $$ != 1 ]; then
    echo "error: boot.sh must be the first process of a new PID namespace" >&2
    exit 2
fi

# pivot_root requires the new root to be a mount point.
mount --bind "$root" "$root"
cd "$root"

mount --bind -o ro /usr usr
mount --bind programs usr/local
# Hide the services that the real host starts at boot, because some of them configure the kernel.
for directory in usr/lib/systemd/system/*.wants usr/lib/systemd/system-generators; do
    mount -t tmpfs tmpfs "$directory"
done

# The settings in /proc/sys and /sys are shared with the real host, so they are read-only.
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup

mount -t tmpfs -o mode=755 tmpfs dev
for device in null zero full random urandom tty; do
    touch "dev/$device"
    mount --bind "/dev/$device" "dev/$device"
done

pivot_root . mnt
umount --lazy /mnt

# The variable `container` tells systemd not to manage hardware.
exec env -i container=other \
    setpriv --bounding-set=-sys_module,-sys_time,-sys_rawio,-mknod,-syslog,-audit_control,-audit_read \
    /usr/lib/systemd/systemd --unit=multi-user.target
