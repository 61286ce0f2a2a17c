#!/bin/sh
# docker-py 7.2.0: `exec_start` loses the output that has arrived by the time it reads the head of the response.
#
# It reads the head through the buffered reader of http.client, and the stream from the socket below that. Docker's engine takes long
# enough to start a process that this is rare. A faster engine has to wait until the head was read.
#
# Output seen:
expected="output after the head was read: b'hello'
output together with the head: b''"
set -eu

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
python3 -m venv "$work/python"
"$work/python/bin/pip" install --quiet --no-compile docker==7.2.0
cat >"$work/finding.py" <<'END'
import socket, sys, threading, time
import docker

HEAD = b"HTTP/1.1 101 UPGRADED\r\nContent-Type: application/vnd.docker.multiplexed-stream\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n"
FRAME = b"\x01\0\0\0\0\0\0\x05hello"
listener = socket.socket(socket.AF_UNIX)
listener.bind(sys.argv[1])
listener.listen()

def serve(pieces):
    with listener.accept()[0] as connection:
        request = b""
        while not request.endswith(b"}"):
            request += connection.recv(4096)
        for piece in pieces:
            connection.sendall(piece)
            time.sleep(1)

for when, pieces in ("after the head was read", [HEAD, FRAME]), ("together with the head", [HEAD + FRAME]):
    threading.Thread(target=serve, args=[pieces]).start()
    print(f"output {when}:", docker.APIClient("unix://" + sys.argv[1], version="1.45").exec_start("any"))
END
seen=$("$work/python/bin/python" "$work/finding.py" "$work/docker.sock")
echo "$seen"
[ "$seen" = "$expected" ]
