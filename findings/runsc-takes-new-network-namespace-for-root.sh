#!/bin/sh
# runsc (gVisor) 0.0~20240729.0 of Debian 13 and 0.0~20221219.0 of Debian 12, Linux 7.3: a container in a new network namespace is refused,
# because runsc takes that namespace for the host's.
#
# runsc tells the two apart by /proc/sys/net/core/rmem_default, which used to exist only in the initial network namespace. Recent kernels
# show it in all of them. With `--network=none` or `--network=host`, the same bundle runs.
#
# Needs root, runsc (or its path in RUNSC) and a static busybox (or its path in BUSYBOX).
#
# Output seen:
expected='rmem_default in a new network namespace: yes
--network=sandbox: cannot run with network enabled in root network namespace
--network=none: ran'
set -eu

runsc=${RUNSC:-runsc}
work=$(mktemp -d)
trap 'umount "$work/state/null-netns" 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
mkdir rootfs
cp "${BUSYBOX:-/bin/busybox}" rootfs/busybox
cat >config.json <<'END'
{
    "ociVersion": "1.0.2",
    "root": {"path": "rootfs"},
    "process": {"cwd": "/", "args": ["/busybox", "echo", "ran"], "user": {"uid": 0, "gid": 0}},
    "linux": {"namespaces": [{"type": "pid"}, {"type": "mount"}, {"type": "network"}]}
}
END

seen=$(
    printf 'rmem_default in a new network namespace: '
    if unshare --net test -e /proc/sys/net/core/rmem_default; then echo yes; else echo no; fi
    for network in sandbox none; do
        said=$("$runsc" --root "$work/state" --ignore-cgroups --network=$network run "finding-$$-$network" 2>&1 </dev/null | tail -n 1)
        echo "--network=$network: ${said##*: }"
    done
)
echo "$seen"
[ "$seen" = "$expected" ]
