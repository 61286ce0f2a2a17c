#!/bin/sh
# sops 3.13.1 drops the YAML tags `!reset` and `!override` from a compose file, and turns the value 1.10 into 1.1, also
# in the parts of the file that it is told not to encrypt. It prints no warning.
#
# So an override file that has been through sops adds to the lists that it was meant to replace.
#
# Output seen:
expected='services:
    web:
        ports: []
        dns:
            - 192.0.2.1
        environment:
            VERSION: 1.1
            PASSWORD: word'
set -eu

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
micromamba create --quiet --yes --prefix "$work/tools" --channel conda-forge go-sops=3.13.1 age=1.3.1 >&2
PATH=$work/tools/bin:$PATH

cat >override.yaml <<END
services:
  web:
    ports: !reset []
    dns: !override [192.0.2.1]
    environment:
      VERSION: 1.10
      PASSWORD: word
END
age-keygen -o identity 2>/dev/null
sops encrypt --in-place --encrypted-regex '^PASSWORD$' --age "$(age-keygen -y identity)" override.yaml

seen=$(SOPS_AGE_KEY_FILE=identity sops decrypt override.yaml 2>&1)
echo "$seen"
[ "$seen" = "$expected" ]
