//! Reaches the workers over ssh. They all have the same address and user, and differ only in the
//! way to them, like servers in private networks behind different jump hosts.

use scenario::Node;
use tests::Output;
use tests::databases::set_up;

use crate::lab::Lab;

impl Lab {
    /// Runs `minictl` outside of the lab, for a worker.
    pub(crate) fn over_ssh(&self, node: Node, arguments: &str) -> Output {
        let host = self.cluster.host();
        if !host.path("ssh").exists() {
            self.set_up_ssh();
        }
        // The path of a control socket has to be short.
        let sockets = self.shared.path().display();
        host.script(&format!(
            "PATH=$PWD/ssh:$PATH XDG_RUNTIME_DIR={sockets} minictl -H ssh://{node} {arguments}"
        ))
    }

    /// Writes `ssh/ssh`, a client that starts a server on the worker for each connection.
    fn set_up_ssh(&self) {
        let root = set_up("debian bookworm sshd openssh-server libwrap0");
        let lab = self.cluster.lab_name();
        let script = format!(
            r#"mkdir -p ssh /run/sshd; cd ssh
            ssh-keygen -q -t ed25519 -N '' -f key
            echo "* $(cat key.pub)" >known
            printf '%s\n' "tester:*:0:0::$HOME:/bin/sh" 'sshd:*:65534:65534::/:/bin/false' >passwd
            printf '%s\n' "HostKey $PWD/key" "AuthorizedKeysFile $PWD/key.pub" 'StrictModes no' >server
            printf '%s\n' '#!/bin/sh -e' "mount --bind $PWD/passwd /etc/passwd" \
                "export LD_LIBRARY_PATH=$(echo {root}/usr/lib/*-linux-gnu)" \
                "exec {root}/usr/sbin/sshd -i -f $PWD/server -o \"SetEnv PATH=\$PATH \$(env | grep ^MINI_ | grep -v ^MINI_HOST | xargs)\"" >serve
            printf '%s\n' 'HostName 192.168.0.10' 'User tester' "IdentityFile $PWD/key" "UserKnownHostsFile $PWD/known" \
                "ProxyCommand env -u MINI_HOST minictl lab exec --name {lab} %n -- unshare --mount $PWD/serve" >client
            printf '#!/bin/sh\nexec /usr/bin/ssh -F %s "$@"\n' $PWD/client >ssh
            chmod +x ssh serve"#
        );
        self.cluster.host().script(&script).ok();
    }
}
