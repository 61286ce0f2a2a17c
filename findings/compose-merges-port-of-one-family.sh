#!/bin/sh
# Docker Compose 5.5.1 takes `8080:80`, which means every address, and `0.0.0.0:8080:80`, which means only IPv4, for
# the same port, and keeps the later one. So the order of the entries decides whether the port is limited to IPv4.
#
# Output seen:
expected='["8080:80", "0.0.0.0:8080:80"]: host_ip: 0.0.0.0 target: 80
["0.0.0.0:8080:80", "8080:80"]: target: 80'
set -eu

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
micromamba create --quiet --yes --prefix "$work/tools" --channel conda-forge docker-compose=5.5.1 >&2
PATH=$work/tools/bin:$PATH

seen=$(for ports in '["8080:80", "0.0.0.0:8080:80"]' '["0.0.0.0:8080:80", "8080:80"]'; do
    echo "services: {web: {image: web, ports: $ports}}" >compose.yaml
    echo "$ports:" $(docker-compose -p shop config | grep 'host_ip:\|target:')
done)

echo "$seen"
[ "$seen" = "$expected" ]
