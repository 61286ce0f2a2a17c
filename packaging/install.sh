#!/bin/sh
# Installs or upgrades mini @VERSION@. It downloads the file for this host, and checks it against the checksums below.
#
#   sh install.sh [SOURCE]    SOURCE is the URL or the folder with the files of the release
set -eu

version=@VERSION@
source=${1:-'@RELEASE_URL@'}
checksums='
@CHECKSUMS@
'

fail() {
    echo "install.sh: $*" >&2
    exit 1
}

has() {
    command -v "$1" >/dev/null
}

# A host that has installed the archive stays with it.
file_for_this_host() {
    case $(uname -m) in
    x86_64) processor=x86_64 debian=amd64 ;;
    aarch64 | arm64) processor=aarch64 debian=arm64 ;;
    *) fail "there is no build for the processor $(uname -m), only for x86_64 and aarch64" ;;
    esac
    if [ "$(uname -s)" = Darwin ]; then
        echo "minictl-$version-macos-$processor.tar.xz"
    elif [ "$(uname -s)" != Linux ]; then
        fail "there is no build for $(uname -s), only for Linux and macOS"
    elif [ ! -e /usr/local/bin/minid ] && dpkg-query --status dpkg >/dev/null 2>&1; then
        echo "mini_${version}_$debian.deb"
    elif [ ! -e /usr/local/bin/minid ] && rpm --query rpm >/dev/null 2>&1; then
        echo "mini-$version-1.$processor.rpm"
    else
        echo "mini-$version-linux-$processor.tar.xz"
    fi
}

download() {
    case $1 in
    *://*) if has curl; then curl --fail --silent --show-error --location "$1"; else wget -q -O - "$1"; fi ;;
    *) cat "$1" ;;
    esac
}

checksum() {
    if has sha256sum; then sha256sum "$1"; else shasum -a 256 "$1"; fi
}

@wait-for-apt@

# A function, so that a script that was cut off does nothing.
main() {
    case $source in
        '' | -*) fail 'name the URL or the folder of the release: sh install.sh SOURCE, or sh install.sh . for this folder' ;;
    esac
    [ "$(id -u)" = 0 ] || fail 'the installation needs root; use sudo'
    file=$(file_for_this_host)
    expected=$(echo "$checksums" | grep -F "  $file") || fail "this release has no $file"
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    trap 'exit 130' INT TERM
    download "${source%/}/$file" >"$work/$file" || fail "can't get $file from $source; nothing was installed"
    cd "$work"
    [ "$(checksum "$file")" = "$expected" ] || fail "$file from $source has the wrong checksum; nothing was installed"
    case $file in
    *.deb) dpkg_after_apt --force-confold --refuse-downgrade --install "$file" ;;
    *.rpm) rpm --upgrade --replacepkgs "$file" ;;
    *-linux-*)
        tar -xJf "$file"
        sh "${file%.tar.xz}/install"
        ;;
    *)
        tar -xJf "$file"
        mkdir -p /usr/local/bin
        install -m 755 "${file%.tar.xz}/minictl" /usr/local/bin/minictl
        ;;
    esac </dev/null
    installed=$(PATH=/usr/local/bin:/usr/bin minictl --version)
    case "$installed " in
    *" $version"[\ ,]*) echo "mini $version is installed." ;;
    *) fail "this host still has $installed; remove that first to get $version" ;;
    esac
}

main
