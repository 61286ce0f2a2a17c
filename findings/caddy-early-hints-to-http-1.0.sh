#!/bin/sh
# Caddy 2.11.2, reverse_proxy: a backend's `103 Early Hints` is passed on to a client that speaks HTTP/1.0.
#
# RFC 9110, section 15.2, forbids that, because HTTP/1.0 has no interim responses: such a client takes the 103 for the answer. nginx speaks HTTP/1.0 to its
# upstreams unless `proxy_http_version` is set, so it is such a client.
#
# Output seen:
expected='HTTP/1.0 103 Early Hints
HTTP/1.0 200 OK'
set -eu

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
micromamba create --quiet --yes --prefix "$work/env" --channel conda-forge caddy=2.11.2 >&2
cat >ask.py <<'END'
import os, socket, subprocess, threading, time

backend = socket.create_server(("127.0.0.1", 0))

def answer():
    connection, _ = backend.accept()
    connection.recv(4096)
    connection.sendall(b"HTTP/1.1 103 Early Hints\r\nLink: </a.css>; rel=preload\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")

threading.Thread(target=answer, daemon=True).start()
with open("Caddyfile", "w") as file:
    file.write("{\nadmin off\n}\nhttp:// {\nbind unix/caddy.sock\nreverse_proxy 127.0.0.1:%d\n}\n" % backend.getsockname()[1])
caddy = subprocess.Popen(["env/bin/caddy", "run"], env={"HOME": os.getcwd()}, stderr=subprocess.DEVNULL)
try:
    client = socket.socket(socket.AF_UNIX)
    for _ in range(300):
        if client.connect_ex("caddy.sock") == 0:
            break
        time.sleep(0.1)
    client.sendall(b"GET / HTTP/1.0\r\nHost: a\r\n\r\n")
    print("\n".join(line.strip() for line in client.makefile() if line.startswith("HTTP/")))
finally:
    caddy.kill()
END
seen=$(python3 ask.py)
echo "$seen"
[ "$seen" = "$expected" ]
