#!/bin/bash
# Podman 4.3.1 (Debian 12): `podman kube play` swaps the soft and the hard value of `default_ulimits` in containers.conf. `podman run`
# keeps them. With a soft limit below the hard one, which is the usual case, no container of the pod can start.
#
# Seen, for nofile=1000:4000, in the config.json that the runtime gets:
#   run: soft 1000, hard 4000
#   kube play: soft 4000, hard 1000
#
# Needs root.
set -euo pipefail

if [ "${1:-}" != --inside ]; then
    work=$(mktemp -d)
    trap 'rm -rf "$work"; find /sys/fs/cgroup -depth -type d -path "*/libpod_parent*" -delete 2>/dev/null || true' EXIT
    cd "$work"
    apt-get -qq -o APT::Sandbox::User=root download podman=4.3.1+ds1-8+deb12u1+b3 conmon=2.1.6+ds1-1 libsubid4 libgpgme11 libdevmapper1.02.1
    for package in *.deb; do dpkg -x "$package" root; done
    unshare --mount --net bash "$(cd "$OLDPWD" && realpath "$0")" --inside
    exit
fi

for directory in /run /var/lib /dev/shm; do mount -t tmpfs tmpfs $directory; done
# This runtime only notes the limit that it was asked for.
cat >runtime <<END
#!/usr/bin/python3
import json, sys
if "--bundle" in sys.argv:
    limits = json.load(open(sys.argv[sys.argv.index("--bundle") + 1] + "/config.json"))["process"]["rlimits"]
    print(*("soft %(soft)d, hard %(hard)d" % limit for limit in limits if limit["type"] == "RLIMIT_NOFILE"), file=open("$PWD/seen", "w"))
    sys.exit(1)
END
chmod +x runtime
cat >containers.conf <<END
[containers]
default_ulimits = ["nofile=1000:4000"]
[engine]
cgroup_manager = "cgroupfs"
events_logger = "none"
conmon_path = ["$PWD/root/usr/bin/conmon"]
runtime = "$PWD/runtime"
infra_image = "localhost/empty"
[network]
network_backend = "cni"
network_config_dir = "$PWD/networks"
END
cat >pod.yaml <<END
{apiVersion: v1, kind: Pod, metadata: {name: pod}, spec: {hostNetwork: true, containers: [{name: one, image: localhost/empty}]}}
END
echo '{"default": [{"type": "insecureAcceptAnything"}]}' >policy.json
export CONTAINERS_CONF=$PWD/containers.conf LD_LIBRARY_PATH=$PWD/root/usr/lib/x86_64-linux-gnu:$PWD/root/lib/x86_64-linux-gnu
podman() { root/usr/bin/podman --root /var/lib/storage --storage-driver vfs "$@"; }

podman --version
tar -cf empty.tar pod.yaml
podman import --quiet --signature-policy policy.json --change 'ENTRYPOINT ["/program"]' empty.tar empty >/dev/null
podman run --network host empty >/dev/null 2>&1 || true
echo "run: $(cat seen)" | tee result
rm seen
podman kube play pod.yaml >/dev/null 2>&1 || true
echo "kube play: $(cat seen)" | tee -a result
[ "$(cat result)" = $'run: soft 1000, hard 4000\nkube play: soft 4000, hard 1000' ]
