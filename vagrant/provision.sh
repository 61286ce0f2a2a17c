#!/bin/sh
# Makes a machine of the lab a member of its cluster: installs the package from /vagrant/files, starts minid, creates
# the cluster (node1) or joins it (the others). It needs no Internet. It is idempotent: another run only finishes steps
# that were interrupted.
#
# LAB_FILES     the folder with the package and the private ssh key that all machines join with (/vagrant/files)
# LAB_MANAGER   address of the manager (192.168.56.11)
# LAB_WAIT      seconds to wait for the manager (300)
# LAB_INIT      more options of `minictl cluster init`
set -eu

files=${LAB_FILES:-/vagrant/files}
manager=${LAB_MANAGER:-192.168.56.11}
max_wait=${LAB_WAIT:-300}
name=$(hostname)
admit=/usr/local/sbin/lab-admit

say() { echo "$name: $*"; }
die() {
    echo "$name: $*" >&2
    exit 1
}

own_address() {
    ip -4 -o address show | sed -n "s|.* inet \(${manager%.*}\.[0-9]*\)/.*|\1|p" | head -n 1
}

# Asks minid about this host: {{.Swarm.LocalNodeState}} and the like. No answer means that it is still starting.
ask() {
    minictl info --format "{{.Swarm.$1}}"
}

install_package() {
    package=
    for file in "$files"/mini_*.deb; do
        [ -e "$file" ] || continue
        if [ -z "$package" ] ||
            dpkg --compare-versions "$(dpkg-deb -f "$file" Version)" gt "$(dpkg-deb -f "$package" Version)"; then
            package=$file
        fi
    done
    [ -n "$package" ] ||
        die "there is no package of mini in $files: put one there (\`make lab-files\` builds it), copy the files (\`vagrant rsync\`, or \`vagrant/lab up\`) and provision again"
    sum=$(sha256sum <"$package")
    if [ "$(cat /var/lib/mini-lab/package 2>/dev/null)" = "$sum" ] &&
        [ "$(dpkg-query -W -f '${db:Status-Status}' mini 2>/dev/null)" = installed ]; then
        return
    fi
    say "installs ${package##*/}"
    DEBIAN_FRONTEND=noninteractive dpkg --force-confold --install "$package" >/var/log/lab-package.log 2>&1 \
        </dev/null || {
        cat /var/log/lab-package.log >&2
        die "the package could not be installed; fix the error above and provision again"
    }
    mkdir -p /var/lib/mini-lab
    echo "$sum" >/var/lib/mini-lab/package
}

# Serves the images next to the package from a registry on each machine's loopback address.
offer_images() {
    [ -d "$files/images" ] || return 0
    program=$(command -v docker-registry || echo /usr/local/bin/docker-registry)
    [ -e "$program" ] || install -m 755 "$files/images/docker-registry" "$program"
    unit=/etc/systemd/system/lab-registry.service
    cat >"$unit.new" <<END
[Unit]
Description=the lab's images
RequiresMountsFor=$files

[Service]
Environment=REGISTRY_STORAGE_FILESYSTEM_ROOTDIRECTORY=$files/images/registry REGISTRY_HTTP_ADDR=127.0.0.1:5000
ExecStart=$program serve $files/images/registry.yml
Restart=always

[Install]
WantedBy=multi-user.target
END
    if cmp -s "$unit.new" "$unit"; then
        rm "$unit.new"
    else
        say 'offers images on 127.0.0.1:5000'
        mv "$unit.new" "$unit"
        systemctl daemon-reload
        systemctl enable --quiet lab-registry
    fi
    systemctl start lab-registry
}

# The image's policy-rc.d keeps the package from starting its units.
start_daemon() {
    systemctl start mini-containers
    systemctl is-enabled --quiet minid || systemctl enable --quiet minid
    systemctl is-active --quiet minid || systemctl start minid || {
        journalctl -u minid -n 20 --no-pager >&2
        die "minid does not start; its last lines are above"
    }
}

# Lets machines use the lab's key to get a join token, and for nothing else.
let_others_ask() {
    cat >"$admit.new" <<'END'
#!/bin/sh
# A lab machine calls this with its name and its node id, if any. Prints `member` if the cluster knows the node, else a token.
# Nodes of that name are removed first, because the machine was recreated.
set -eu
# shellcheck disable=SC2086
set -- ${SSH_ORIGINAL_COMMAND:-}
name=${1:?which machine asks?}
id=${2:-none}
nodes=$(minictl node ls --format '{{.ID}} {{.Hostname}}')
if echo "$nodes" | grep -q "^$id "; then
    echo member
    exit 0
fi
echo "$nodes" | while read -r old hostname rest; do
    if [ "$hostname" = "$name" ]; then minictl node rm --force "$old" >/dev/null; fi
done
minictl cluster join-token -q worker
END
    chmod 755 "$admit.new"
    if cmp -s "$admit.new" "$admit"; then rm "$admit.new"; else mv "$admit.new" "$admit"; fi
    line="command=\"$admit\",restrict $(ssh-keygen -y -f "$1")"
    mkdir -p -m 700 /root/.ssh
    grep -qsxF "$line" /root/.ssh/authorized_keys || echo "$line" >>/root/.ssh/authorized_keys
}

# Prints node1's answer (see above). node1 may still be starting, and slow: if clients time out early and retry, its
# sshd never gets to answer.
ask_manager() {
    until answer=$(ssh -i "$1" -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null \
        -o LogLevel=ERROR -o ConnectTimeout=60 \
        -o ServerAliveInterval=20 "root@$manager" "$name $(ask NodeID)" 2>/tmp/lab-ssh </dev/null); do
        [ "$(cut -d. -f1 /proc/uptime)" -lt "$deadline" ] ||
            die "the manager at $manager has not let this machine in within $max_wait s ($(tail -n 1 /tmp/lab-ssh)): check that node1 is up, provisioned, and reachable from here (ping $manager), then provision $name again"
        sleep 1
    done
    echo "$answer"
}

begin_cluster() {
    case $(ask LocalNodeState) in
    inactive)
        # shellcheck disable=SC2086
        minictl cluster init --advertise-addr "$address" ${LAB_INIT:-} >/dev/null ||
            die 'the cluster could not be created; fix the error above and provision again'
        say "has made a cluster, and is its manager at $address:2377"
        ;;
    active) ;;
    *) die "minid has a cluster and cannot take part in it: $(ask Error)" ;;
    esac
    let_others_ask "$1"
}

join_cluster() {
    deadline=$(($(cut -d. -f1 /proc/uptime) + max_wait))
    answer=$(ask_manager "$1")
    [ "$answer" != member ] || return 0
    # The old cluster is gone, or has removed this node.
    [ "$(ask LocalNodeState)" = inactive ] || minictl cluster leave --force >/dev/null
    echo "$answer" | minictl cluster join --token-file - --advertise-addr "$address" "$manager:2377" >/dev/null \
        || die "has not joined the cluster at $manager:2377; fix the error above and provision $name again"
    say "has joined the cluster at $manager:2377 as a worker"
}

[ "$(id -u)" = 0 ] || die 'provisioning needs root'
address=$(own_address)
[ -n "$address" ] || die "has no address in ${manager%.*}.0/24: check its second network interface"
# A shared folder may have made the key readable to others, which ssh rejects.
[ -r "$files/key" ] || die "there is no $files/key: \`vagrant up\` and \`vagrant/lab up\` make it"
umask 077
cp "$files/key" /run/lab-key
umask 022
install_package
offer_images
start_daemon
if [ "$address" = "$manager" ]; then begin_cluster /run/lab-key; else join_cluster /run/lab-key; fi
say "is a node: $(minictl version --format '{{.Client.Version}}' 2>/dev/null || minictl version | head -n 1), $(ask LocalNodeState)"
