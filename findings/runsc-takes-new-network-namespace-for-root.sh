#!/bin/sh
# runsc (gVisor) 0.0~20221219.0 of Debian 12, Linux 7.3: a container in a new network namespace is refused,
# because runsc takes that namespace for the host's.
#
# runsc tells the two apart by /proc/sys/net/core/rmem_default, which used to exist only in the initial network namespace. Recent kernels
# show it in all of them. With `--network=none`, the same bundle runs.
#
# Needs root, on Debian 12.
#
# Output seen:
expected='rmem_default in a new network namespace: yes
--network=sandbox: cannot run with network enabled in root network namespace
--network=none: ran'
set -eu

work=$(mktemp -d)
trap 'umount "$work/state/null-netns" 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
apt-get -qq download 'runsc=0.0~20221219.0-2+b3' 'busybox-static=1:1.35.0-4+deb12u1+b1' 2>/dev/null
for package in *.deb; do dpkg -x "$package" packages; done
runsc=$work/packages/usr/bin/runsc
mkdir rootfs
cp packages/bin/busybox rootfs/busybox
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
