#!/bin/sh
# rclone 1.73.3: `rclone serve s3 --auth-key ID,SECRET` starts without a warning if the ID has two characters, and then refuses every
# request with that ID as unknown. With three characters, the same request succeeds.
#
# Seen, with rclone itself as the client:
#   id: InvalidAccessKeyId
#   idx: listed
#
# Needs micromamba.
set -eu

work=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server"; rm -rf "$work"' EXIT
micromamba create --quiet --yes --prefix "$work/env" --channel conda-forge rclone==1.73.3 >&2
rclone() { "$work/env/bin/rclone" --config '' "$@"; }
mkdir -p "$work/root/bucket"

"$work/env/bin/rclone" --config '' serve s3 --addr 127.0.0.1:0 --auth-key id,secret --auth-key idx,secret "$work/root" 2>"$work/log" &
server=$!
for _ in $(seq 100); do
    url=$(grep -o 'http://127.0.0.1:[0-9]*' "$work/log") && break
    sleep 0.1
done
[ "$(wc -l <"$work/log")" = 1 ] || { echo 'the server has more to say at its start:' && cat "$work/log" && exit 1; }

for id in id idx; do
    if rclone lsd :s3: --s3-provider Other --s3-endpoint "$url" --s3-access-key-id "$id" --s3-secret-access-key secret \
        --retries 1 --low-level-retries 1 >"$work/answer" 2>&1; then
        echo "$id: listed"
    else
        echo "$id: $(grep -o InvalidAccessKeyId "$work/answer" | head -n 1)"
    fi
done | tee "$work/seen"
printf 'id: InvalidAccessKeyId\nidx: listed\n' | diff - "$work/seen"
