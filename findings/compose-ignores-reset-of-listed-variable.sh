#!/bin/sh
# Docker Compose 5.5.1 ignores `!reset` of one variable if the first file has `environment` as a list. It prints no
# warning. With a mapping, the variable is removed.
#
# Output seen:
expected='list: DEBUG PORT
mapping: PORT'
set -eu

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
micromamba create --quiet --yes --prefix "$work/tools" --channel conda-forge docker-compose=5.5.1 >&2
PATH=$work/tools/bin:$PATH

echo 'services: {web: {image: web, environment: [DEBUG=yes, PORT=80]}}' >list.yaml
echo 'services: {web: {image: web, environment: {DEBUG: "yes", PORT: "80"}}}' >mapping.yaml
echo 'services: {web: {environment: {DEBUG: !reset null}}}' >override.yaml

seen=$(for form in list mapping; do
    echo "$form:" $(docker-compose -p shop -f $form.yaml -f override.yaml config 2>&1 | grep -oi 'DEBUG\|PORT\|warn')
done)

echo "$seen"
[ "$seen" = "$expected" ]
