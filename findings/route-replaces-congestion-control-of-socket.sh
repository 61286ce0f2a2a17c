#!/bin/sh
# Linux 7.3: a route with `congctl` silently replaces the algorithm that a program has chosen with TCP_CONGESTION before connect(),
# although the route has no `lock`. The same call after connect() succeeds and stays.
#
# Seen, on a route with `congctl cubic`:
#   chosen before connect: cubic
#   chosen after connect: reno
#
# Needs root, iproute2 and python3.
set -eu

seen=$(unshare --net sh -eu <<'END'
ip link set lo up
ip route replace local 127.0.0.2 dev lo table local congctl cubic
python3 -c '
import socket
server = socket.create_server(("127.0.0.2", 5000))
for when in ("before", "after"):
    client = socket.socket()
    choose = lambda: client.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"reno")
    when == "before" and choose()
    client.connect(("127.0.0.2", 5000))
    when == "after" and choose()
    name = client.getsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, 16)
    print("chosen", when, "connect:", name.rstrip(bytes(1)).decode())
'
END
)
echo "$seen"
[ "$seen" = 'chosen before connect: cubic
chosen after connect: reno' ]
