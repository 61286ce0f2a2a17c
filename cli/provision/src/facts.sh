# Prints NAME=VALUE lines about this server. It changes nothing.
echo "time=$(date +%s)"
echo "user=$(id -u)"
# An installation whose client has gone may still be running.
[ ! -r /var/cache/mini/lock ] || flock --shared --wait 600 /var/cache/mini/lock true
echo "kernel=$(uname -r)"
echo "architecture=$(dpkg --print-architecture 2>/dev/null)"
echo "boot=$(cat /proc/sys/kernel/random/boot_id)"
# Sockets that listen (TCP), or are bound and not connected (UDP): see proc(5).
for table in tcp tcp6 udp udp6; do
    [ -e /proc/net/$table ] || continue
    sed -n "s|^ *[0-9]*: [0-9A-F]*:\([0-9A-F]*\) 0*:0000 0[A7] .*|port=\1/${table%6}|p" /proc/net/$table
done
if command -v minictl >/dev/null; then
    echo "installed=yes"
    echo "node=$(minictl --context default info --format '{{.Swarm.NodeID}}' 2>/dev/null)"
fi
# The record of install.sh counts only as long as the programs are the same.
if [ -e /var/cache/mini/programs ] && [ "$(cat /var/cache/mini/programs)" = "$(stat -c '%i %s %Z' /usr/bin/minid)" ]; then
    echo "package=$(cat /var/cache/mini/package)"
fi
