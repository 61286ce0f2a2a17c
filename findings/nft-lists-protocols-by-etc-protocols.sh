#!/bin/sh
# nftables 1.0.6: the same set is listed with other elements on a host without /etc/protocols, such as a Debian without netbase.
#
# `nft` accepts the keyword `tcp` there, but lists it as 6. A program that compares a listing with what it has written sees a change that
# never happened. Needs root and Debian 12, for a network namespace and the package.
#
# Output seen:
expected='nftables v1.0.6 (Lester Gooch #5)
with /etc/protocols: elements = { tcp . 80 }
without: elements = { 6 . 80 }'
set -eu

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get -qq -o APT::Sandbox::User=root download 'nftables=1.0.6*' 'libnftables1=1.0.6*' libnftnl11 libmnl0 libxtables12 libjansson4 libedit2 netbase
for package in *.deb; do dpkg-deb --extract "$package" root; done
export PATH="$work/root/usr/sbin:$PATH" LD_LIBRARY_PATH="$work/root/usr/lib/$(uname -m)-linux-gnu"

mkdir empty
echo 'table ip t { set ports { type inet_proto . inet_service; elements = { tcp . 80 }; }; }' >rules
list_with_etc() {
    unshare --net --mount sh -ec "mount --bind $1 /etc; nft -f rules; nft list ruleset" | grep -o 'elements.*'
}
seen=$(nft --version && echo "with /etc/protocols: $(list_with_etc root/etc)" && echo "without: $(list_with_etc empty)")
echo "$seen"
[ "$seen" = "$expected" ]
