#!/usr/bin/env bash
# Runs a command in an emulated aarch64 machine that has no network, and exits with its status. It also works as a cargo runner.
# The guest has Debian's arm64 packages, and the aarch64 release build of `squall`, and a copy of the checkout at its usual path.
# SQUALL_GUEST_CPU selects QEMU's CPU model.
set -euo pipefail
checkout=$(realpath "$(dirname "$0")/..")
cache=${CARGO_TARGET_DIR:-$checkout/target}/aarch64-guest
build=$(realpath -m "$cache/../aarch64-unknown-linux-gnu")
packages=(bash coreutils dash diffutils etcd-server findutils gcc grep gzip hostname iproute2 kmod libc-bin libc6-dev mount netbase
    perl procps python3 sed tar util-linux)
PATH=$PATH:/usr/sbin

# Runs an apt command for arm64 with a private state, so that the host's packages and architectures stay as they are.
arm_apt() {
    "$1" -qq -o Dir::State="$work/apt" -o Dir::State::status="$work/apt/status" -o Dir::Cache="$work/apt" \
        -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o APT::Sandbox::User=root "${@:2}"
}

# Unpacks the packages without running their scripts, and adds the few files that those would have made.
unpack_system() {
    local root=$work/system kernel archive
    mkdir -p "$work"/apt/{lists,archives}/partial "$root"/{dev,proc,root,run,sys,tmp,var/tmp}
    touch "$work/apt/status"
    arm_apt apt-get update
    kernel=$(arm_apt apt-cache pkgnames linux-image-6.12. | grep 'cloud-arm64$' | sort --version-sort | tail -1)
    arm_apt apt-get install --download-only --no-install-recommends "${packages[@]}"
    (cd "$work/apt/archives" && arm_apt apt-get download "$kernel")
    for archive in "$work"/apt/archives/*.deb; do
        dpkg-deb --extract "$archive" "$root"
    done
    rm -rf "$root"/usr/share/{doc,locale,man}
    cp -a "$root"/{bin,lib,sbin} "$root/usr" && rm -r "${root:?}"/{bin,lib,sbin} && ln -s usr/{bin,lib,sbin} "$root"
    ln -s gcc "$root/usr/bin/cc"
    echo root:x:0:0::/root:/bin/sh >"$root/etc/passwd"
    echo root:x:0: >"$root/etc/group"
    echo 127.0.0.1 localhost >"$root/etc/hosts"
    touch "$root/etc/resolv.conf"
    depmod --basedir "$root" "${kernel#linux-image-}"
    /usr/bin/python3 -m compileall -q -s "$root" -p / "$root"/usr/lib/python3.*
    mv "$root" "$system"
}

mkdir -p "$cache"
work=$(mktemp -d -p "$cache")
trap 'rm -rf "$work"' EXIT
system=$cache/system-$(echo "${packages[*]}" | cksum | cut -d' ' -f1)
[ -d "$system" ] || unpack_system

root=$work/root
cp -al "$system" "$root"
mkdir -p "$root$checkout" "$root$build/tmp" "$root$build/quick"
(cd "$checkout" && git ls-files -z --cached --others --exclude-standard | xargs -0 cp --no-dereference --parents -t "$root$checkout")
ln "$build/release/squall" "$root/usr/bin"
# Tests look for the command here, and an unoptimized one would be too slow.
ln "$build/release/squall" "$root$build/quick"
[[ $1 != "$build"/* ]] || cp --link --parents "$1" "$root"
install /dev/stdin "$root/init" <<END
#!/bin/bash
export PATH=/usr/bin:/usr/sbin HOME=/root CI=true NO_COLOR=1
mount -t proc proc /proc && mount -t sysfs sysfs /sys
mountpoint -q /dev || mount -t devtmpfs dev /dev
ln -s /proc/self/fd /dev/fd && mkdir /dev/shm && mount -t tmpfs shm /dev/shm && chmod 1777 /tmp /var/tmp
modprobe -a overlay veth && ip link set lo up
(cd ${PWD@Q} && ${*@Q}) </dev/null 2>&1 | cat
echo "guest exit status: \${PIPESTATUS[0]}"
echo o >/proc/sysrq-trigger && sleep 60
END
mke2fs -q -t ext4 -O ^has_journal -d "$root" "$work/disk" 8G >/dev/null

timeout --foreground 2h qemu-system-aarch64 -M virt -cpu "${SQUALL_GUEST_CPU:-neoverse-n1}" -m 4G \
    -nic none -nographic -no-reboot -drive "file=$work/disk,format=raw,if=none,id=disk,cache=unsafe" -device nvme,serial=1,drive=disk \
    -kernel "$system"/boot/vmlinuz-* -append 'root=/dev/nvme0n1 rootwait rw init=/init quiet panic=-1 cryptomgr.notests mitigations=off' \
    </dev/null | tee "$work/console"
status=$(sed -n 's/.*guest exit status: \([0-9]*\).*/\1/p' "$work/console")
exit "${status:-1}"
