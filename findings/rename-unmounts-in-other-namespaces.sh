#!/bin/bash
# Linux (since 3.18): a file that is a mount point can't be replaced from its own mount namespace, but
# it can from any other, even by a path that shows the mount, such as /proc/PID/root. The mount then
# disappears without an error. A tool that copies into a container by writing a file and renaming it
# thereby unmounts a bound file, and later writes no longer reach the original.
#
# Seen with util-linux 2.38.1:
#   before: bound
#   from inside: refused
#   from outside: replaced, 0 mounts left
#
# Needs root.
set -euo pipefail

work=$(mktemp -d)
trap 'kill ${holder:-} 2>/dev/null; rm -rf "$work"' EXIT
cd "$work"
apt-get -qq -o APT::Sandbox::User=root download 'util-linux=2.38.1*'
dpkg -x ./*.deb root
PATH=$work/root/usr/bin:$PATH
echo bound >original
echo replaced >new
touch target
mkfifo ready
unshare --mount sh -c 'mount --bind original target; echo >ready; exec sleep 60' &
holder=$!
read -r <ready
view=/proc/$holder/root$work

uname -r
{
    echo "before: $(cat "$view/target")"
    nsenter --mount --target $holder mv "$work/new" "$work/target" 2>/dev/null || echo 'from inside: refused'
    mv "$view/new" "$view/target"
    echo "from outside: $(cat "$view/target"), $(grep -c "$work" /proc/$holder/mounts) mounts left"
} | tee result
[ "$(cat result)" = $'before: bound\nfrom inside: refused\nfrom outside: replaced, 0 mounts left' ]
