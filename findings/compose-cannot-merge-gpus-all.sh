#!/bin/sh
# Docker Compose 5.5.1 can't merge `gpus: all` with an override file that says the same. Each file loads alone, and the
# long form of the key can be merged.
#
# Output seen:
expected='short, alone: loads
short, twice: cannot override services.web.gpus
long, twice: loads'
set -eu

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
micromamba create --quiet --yes --prefix "$work/tools" --channel conda-forge docker-compose=5.5.1 >&2
PATH=$work/tools/bin:$PATH

echo 'services: {web: {image: web, gpus: all}}' | tee short.yaml >short.override.yaml
echo 'services: {web: {image: web, gpus: [{count: all}]}}' | tee long.yaml >long.override.yaml
load() { docker-compose -p shop "$@" config --quiet 2>&1 && echo loads; }

seen="short, alone: $(load -f short.yaml || true)
short, twice: $(load -f short.yaml -f short.override.yaml || true)
long, twice: $(load -f long.yaml -f long.override.yaml || true)"

echo "$seen"
[ "$seen" = "$expected" ]
