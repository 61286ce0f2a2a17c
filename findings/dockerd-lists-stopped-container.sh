#!/bin/sh
# dockerd 26.1.5: after `POST /containers/ID/stop` has answered, `GET /containers/json` may still list the container as running.
#
# `GET /containers/ID/json` is right at once. Needs root and runc.
#
# Output seen:
expected="running after a stop: in the list: True, in inspect: False"
set -eu

if [ $$ != 1 ]; then
    work=$(mktemp -d)
    trap 'rm -rf "$work"; rmdir /sys/fs/cgroup/finding /sys/fs/cgroup/*/finding 2>/dev/null || true' EXIT
    packages=$(MINI_CACHE=$work "$(dirname -- "$0")/../tests/setup/debian" trixie docker docker.io containerd busybox-static)
    PATH=$packages/usr/sbin:$packages/usr/bin:$PATH unshare --net --pid --fork --mount-proc sh "$0" "$work"
    exit
fi
dockerd --version | grep -q 'version 26\.1\.5'
mount -t tmpfs run /run
: >"$1/log"
echo '{}' >"$1/daemon.json"
dockerd --config-file "$1/daemon.json" --data-root "$1/data" --iptables=false --cgroup-parent /finding --exec-opt native.cgroupdriver=cgroupfs \
    --default-ulimit nofile=1000:4000 --default-ulimit nproc=1000:4000 >>"$1/log" 2>&1 &
until grep -q 'API listen' "$1/log"; do kill -0 $!; sleep 0.2; done

seen=$(python3 - /run/docker.sock "$(command -v busybox)" <<'END'
import io, json, socket, sys, tarfile

def ask(request, body=b""):
    with socket.socket(socket.AF_UNIX) as stream:
        stream.connect(sys.argv[1])
        stream.sendall(f"{request} HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)
        return json.loads(stream.makefile("rb").read().partition(b"\r\n\r\n")[2] or "null")

archive = io.BytesIO()
with tarfile.open(fileobj=archive, mode="w", dereference=True) as tar:
    tar.add(sys.argv[2], "sleep")
image = ask("POST /images/create?fromSrc=-", archive.getvalue())["status"]
id = ask("POST /containers/create", json.dumps({"Image": image, "Cmd": ["/sleep", "99"], "StopSignal": "KILL"}).encode())["Id"]
listed = inspected = False
for _ in range(20):
    ask(f"POST /containers/{id}/start")
    ask(f"POST /containers/{id}/stop")
    listed |= any(it["Id"] == id for it in ask("GET /containers/json"))
    inspected |= ask(f"GET /containers/{id}/json")["State"]["Running"]
ask(f"DELETE /containers/{id}")
ask(f"DELETE /images/{image}")
print(f"running after a stop: in the list: {listed}, in inspect: {inspected}")
END
)
echo "$seen"
[ "$seen" = "$expected" ]
