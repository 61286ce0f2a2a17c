#!/bin/sh
# Valkey 9.1.0 loads the dump of Redis 7.2.11, and at its shutdown replaces it with one that Redis refuses, although no client has written anything.
#
# So merely starting and stopping Valkey on a volume rules out a return to Redis, unless the volume was copied before.
#
# Output seen:
expected='after redis: REDIS0011
valkey reads: value
after valkey: VALKEY080
Wrong signature trying to load DB from file'
set -eu

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
micromamba create --quiet --yes --prefix "$work/redis" --channel conda-forge redis-server=7.2.11 >&2
micromamba create --quiet --yes --prefix "$work/valkey" --channel conda-forge valkey-server=9.1.0 >&2

# PRODUCT COMMAND...: starts a server, runs one command, and stops it with SIGTERM.
ask() {
    timeout 60 "$1/bin/$1-server" --port 0 --unixsocket socket --pidfile pid >/dev/null &
    shift
    timeout 60 sh -c 'until redis/bin/redis-cli -s socket ping 2>&1 | grep -q PONG; do sleep 0.1; done'
    redis/bin/redis-cli -s socket "$@"
    kill "$(cat pid)"
    wait
}

seen=$(
    ask redis set key value >/dev/null
    echo "after redis: $(head -c 9 dump.rdb)"
    echo "valkey reads: $(ask valkey get key)"
    echo "after valkey: $(head -c 9 dump.rdb)"
    timeout 60 redis/bin/redis-server --port 0 --unixsocket socket | grep -o 'Wrong signature.*'
)
echo "$seen"
[ "$seen" = "$expected" ]
