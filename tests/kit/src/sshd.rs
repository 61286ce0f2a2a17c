//! OpenSSH's server on a host, and a "laptop" that logs in to it.

use std::net::TcpStream;
use std::process::Command;

use crate::command::{Running, run};
use crate::host::Host;
use crate::images::repository;
use crate::wait::eventually;

/// A server on port 22 of the host's loopback address.
pub struct Sshd<'a> {
    host: &'a Host,
    _server: Running,
}

impl<'a> Sshd<'a> {
    /// Starts it, and writes `ssh/ssh`: a client to which every name means this server. Sessions
    /// get the host's settings, and the further `NAME=VALUE` words of `environment`.
    pub fn start(host: &'a Host, environment: &str) -> Sshd<'a> {
        let mut setup = Command::new(repository().join("tests/setup/debian"));
        setup.args(["bookworm", "sshd", "openssh-server", "libwrap0"]);
        let root = run(setup).ok().text();
        host.script(&format!(r#"mkdir -p ssh /run/sshd; cd ssh
            ssh-keygen -q -t ed25519 -N '' -f key
            printf '%s\n' "HostKey $PWD/key" "AuthorizedKeysFile $PWD/key.pub" 'StrictModes no' 'PidFile none' \
                "SetEnv {environment} PATH=$PATH $(env | grep ^MINI_ | xargs)" >server
            printf '%s\n' 'HostName 127.0.0.1' 'User tester' "IdentityFile $PWD/key" "UserKnownHostsFile $PWD/known" >client
            echo "* $(cat key.pub)" >known
            printf '#!/bin/sh\nexec /usr/bin/ssh -F %s "$@"' $PWD/client >ssh; chmod +x ssh
            cp /etc/passwd .; printf '%s\n' "tester:*:0:0::$HOME:/bin/sh" 'sshd:*:65534:65534::/:/bin/false' >>passwd
            mount --bind passwd /etc/passwd"#)).ok();
        let server = host.spawn_script(&format!("export LD_LIBRARY_PATH=$(echo {root}/usr/lib/*-linux-gnu); exec {root}/usr/sbin/sshd -D -e -f $PWD/ssh/server"));
        host.namespaces()
            .enter(|| eventually("sshd listens", || TcpStream::connect("127.0.0.1:22").ok()));
        Sshd {
            host,
            _server: server,
        }
    }

    /// Starts a bash script in a directory that the server can't see. Its `minictl` acts on the
    /// server, and has no engine of its own. It has the functions of `tests/compat/clients/checks`,
    /// and `disconnect`, which cuts all connections.
    pub fn laptop(&self, script: &str) -> Running {
        let checks = repository().join("tests/compat/clients/checks");
        self.host.write_file("laptop.sh", format!(r#". {}; mount -t tmpfs laptop /run/sshd
            SERVER_DATA=$MINI_DATA_ROOT
            export PATH=$PWD/ssh:$PATH HOME=/run/sshd XDG_RUNTIME_DIR=/run/sshd MINI_HOST=ssh://prod MINI_DATA_ROOT=/dev/null
            disconnect() {{ for socket in "$HOME"/mini-*; do ssh -S "$socket" -O exit prod; done; }}
            trap 'disconnect || true' EXIT
            mkdir ~/shop; cd ~/shop; set -x
            {script}"#, checks.display()));
        self.host
            .spawn_script("exec unshare --mount bash -euo pipefail laptop.sh </dev/null")
    }
}

impl Drop for Sshd<'_> {
    fn drop(&mut self) {
        self.host.sh("umount --lazy /etc/passwd");
    }
}
