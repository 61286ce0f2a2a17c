#!/bin/sh
# OpenSSH 8.7p1 and 9.9p1: the token %C of ControlPath does not tell all destinations apart.
#
# Two hosts have the same private address, and differ only in the way to them. 8.7p1 gives both the same control socket, so the
# second one would get the connection of the first. 9.9p1 counts ProxyJump, but still not ProxyCommand. `ssh -G` connects to nothing.
#
# Output seen:
expected="8.7p1 ProxyJump: same socket
8.7p1 ProxyCommand: same socket
9.9p1 ProxyJump: different sockets
9.9p1 ProxyCommand: same socket"
set -eu

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
socket() {
    "./$1/bin/ssh" -F /dev/null -G -o ControlPath=%C -o "$2=$3" 10.0.0.5 | grep '^controlpath [0-9a-f]\{40\}$'
}
seen=$(for version in 8.7p1 9.9p1; do
    micromamba create --quiet --yes --prefix "$work/$version" --channel conda-forge "openssh=$version" >/dev/null
    for option in ProxyJump ProxyCommand; do
        staging=$(socket $version $option staging)
        production=$(socket $version $option production)
        if [ "$staging" = "$production" ]; then result='same socket'; else result='different sockets'; fi
        echo "$version $option: $result"
    done
done)
echo "$seen"
[ "$seen" = "$expected" ]
