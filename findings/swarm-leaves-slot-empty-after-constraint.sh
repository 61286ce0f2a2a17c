#!/bin/sh
# dockerd 26.1.5: a global service with `--restart-condition none` gets no task again after a constraint that excluded its node is removed.
#
# With the default restart condition, the task comes back. `docker service update --force` starts it too. Needs root and runc.
#
# Output seen:
expected="running after the constraint is gone: any 1, none 0; after --force: none 1"
set -eu

if [ $$ != 1 ]; then
    work=$(mktemp -d)
    trap 'rm -rf "$work"; rmdir /sys/fs/cgroup/finding /sys/fs/cgroup/*/finding 2>/dev/null || true' EXIT
    packages=$(MINI_CACHE=$work "$(dirname -- "$0")/../tests/setup/debian" trixie docker docker.io docker-cli containerd busybox-static)
    PATH=$packages/usr/sbin:$packages/usr/bin:$PATH unshare --net --pid --fork --mount-proc sh "$0" "$work"
    exit
fi
dockerd --version | grep -q 'version 26\.1\.5'
mount -t tmpfs run /run
ip link set lo up
: >"$1/log"
echo '{}' >"$1/daemon.json"
dockerd --config-file "$1/daemon.json" --data-root "$1/data" --iptables=false --cgroup-parent /finding --exec-opt native.cgroupdriver=cgroupfs \
    --default-ulimit nofile=1000:4000 --default-ulimit nproc=1000:4000 >>"$1/log" 2>&1 &
until grep -q 'API listen' "$1/log"; do kill -0 $!; sleep 0.2; done

running() { docker ps -q --filter "label=com.docker.swarm.service.name=$1" | wc -l; }
# Waits up to a minute until a service has this number of containers.
wait_for() {
    for _ in $(seq 60); do
        [ "$(running "$1")" != "$2" ] || return 0
        sleep 1
    done
}
update() { docker service update --detach --no-resolve-image "$@" >/dev/null; }

cp "$(command -v busybox)" "$1/sleep"
tar -C "$1" -c sleep | docker import - sleeper >/dev/null
docker swarm init --advertise-addr 127.0.0.1 >/dev/null
for name in none any; do
    docker service create --quiet --no-resolve-image --name $name --mode global --restart-condition $name --stop-signal KILL sleeper /sleep 999 >/dev/null
    update --constraint-add node.role==worker $name
    wait_for $name 0
    update --constraint-rm node.role==worker $name
done
wait_for any 1
wait_for none 1
seen="running after the constraint is gone: any $(running any), none $(running none)"
update --force none
wait_for none 1
seen="$seen; after --force: none $(running none)"
docker service rm any none >/dev/null
wait_for any 0
wait_for none 0
echo "$seen"
[ "$seen" = "$expected" ]
