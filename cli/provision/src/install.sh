# Installs the Debian package on standard input, whose SHA-256 is $1, and starts its minid.
# After the upload, it goes on even if the connection is lost. It follows packaging/scripts/wait-for-apt.
if ! command -v dpkg >/dev/null || [ ! -d /run/systemd/system ]; then
    echo 'the package needs Debian or a distribution based on it, with systemd; install mini there by hand' >&2
    exit 1
fi
mkdir -p /var/cache/mini
cd /var/cache/mini
exec 9>lock
flock 9
trap 'rm -f mini.deb log' EXIT
cat >mini.deb
if ! echo "$1  mini.deb" | sha256sum --check --status; then
    echo 'the package has not arrived whole; try again' >&2
    exit 1
fi
if [ "$(dpkg-deb --field mini.deb Package)" != mini ]; then
    echo 'the file is not a package of mini; `make deb` builds one' >&2
    exit 1
fi

runs_new_daemon() {
    [ "/proc/$(systemctl show --property MainPID --value minid)/exe" -ef /usr/bin/minid ]
}

# A policy-rc.d may keep the package from starting its units. A daemon that is disabled stays off.
install() {
    dpkg_after_apt --force-confold --install mini.deb || return
    for unit in $(dpkg --listfiles mini | sed -n 's|^/lib/systemd/system/||p'); do
        [ "$(systemctl is-enabled "$unit")" != enabled ] || systemctl start "$unit" || return
    done
    ! systemctl is-active --quiet minid || runs_new_daemon || systemctl restart minid
}

rm -f programs
if ! install >log 2>&1 9>&-; then
    cat log >&2
    exit 1
fi
echo "$1" >package
sync
stat -c '%i %s %Z' /usr/bin/minid >programs
