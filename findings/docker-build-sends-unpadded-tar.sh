#!/bin/sh
# docker 29.5.2, classic builder: with a Dockerfile outside of the context, the archive ends with the last byte of its last file.
#
# It has neither the padding of that file nor the two blocks that mark the end. Go's reader accepts that, so Docker's engine does; GNU tar
# does not.
#
# Output seen:
expected="Dockerfile inside: whole blocks: True, GNU tar accepts it: True
Dockerfile outside: whole blocks: False, GNU tar accepts it: False"
set -eu

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
micromamba create --quiet --yes --prefix "$work/docker" --channel conda-forge docker-cli=29.5.2 >/dev/null
PATH=$work/docker/bin:$PATH
mkdir context
echo 'FROM scratch' | tee outside >context/Dockerfile
cat >finding.py <<'END'
import http.server, os, socketserver, subprocess, threading

class Engine(http.server.BaseHTTPRequestHandler):
    def do_HEAD(self):
        self.wfile.write(b"HTTP/1.0 200 OK\r\nApi-Version: 1.45\r\n\r\n")

    def do_POST(self):
        global archive
        archive = b""
        while size := int(self.rfile.readline(), 16):
            archive += self.rfile.read(size + 2)[:size]
        self.do_HEAD()

threading.Thread(target=socketserver.UnixStreamServer("socket", Engine).serve_forever, daemon=True).start()
os.environ.update(DOCKER_HOST=f"unix://{os.getcwd()}/socket", DOCKER_BUILDKIT="0")
for where, path in ("inside", "context/Dockerfile"), ("outside", "outside"):
    subprocess.run(["docker", "build", "-f", path, "context"], capture_output=True)
    accepted = subprocess.run(["tar", "-xO"], input=archive, capture_output=True).returncode == 0
    print(f"Dockerfile {where}: whole blocks: {len(archive) % 512 == 0}, GNU tar accepts it: {accepted}")
END
seen=$(python3 finding.py)
echo "$seen"
[ "$seen" = "$expected" ]
