//! OpenSSH's server on a host or in a lab, and a "laptop" that logs in to it.

use std::net::TcpStream;
use std::process::Command;

use crate::cluster::Cluster;
use crate::command::{Output, Running, run};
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
        let root = installation();
        host.script(&format!(r#"mkdir -p ssh /run/sshd; cd ssh
            ssh-keygen -q -t ed25519 -N '' -f key
            printf '%s\n' "HostKey $PWD/key" "AuthorizedKeysFile $PWD/key.pub /run/sshd/authorized" 'StrictModes no' 'PidFile none' \
                "SetEnv {environment} PATH=/run/sshd/bin:$PATH $(env | grep ^MINI_ | xargs)" >server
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

    /// Adds an ordinary user, who logs in with the same key. `sudo_rule` is the rest of that user's
    /// line in sudoers(5).
    pub fn add_user(&self, name: &str, id: u32, sudo_rule: &str) {
        let script = format!(
            r#"cd ssh; echo '{name}:*:{id}:{id}::/:/bin/sh' >>passwd
            if [ ! -e sudoers ]; then
                echo 'Defaults !fqdn, !pam_session, !pam_setcred, env_keep += "MINI_*"' >sudoers; chmod 440 sudoers
                mount --bind sudoers /etc/sudoers
                # The directories of the test and of the programs are closed to these users.
                programs=$(dirname $(command -v minictl))
                mount -t tmpfs -o mode=755 users /run/sshd; mkdir /run/sshd/bin; mount --bind $programs /run/sshd/bin
                cp key.pub /run/sshd/authorized
            fi
            echo '{name} {sudo_rule}' >>sudoers"#
        );
        self.host.script(&script).ok();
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
        self.host
            .sh("umount --lazy /etc/passwd /etc/sudoers /run/sshd");
    }
}

/// A lab in which one host is a laptop, and all others run a server. They are `ssh://root@nodeN`
/// to the laptop.
pub struct SshLab<'a> {
    cluster: &'a Cluster,
    laptop: &'a str,
    _servers: Vec<Running>,
}

impl<'a> SshLab<'a> {
    /// Starts the servers. `servers` are their names and addresses.
    pub fn start(cluster: &'a Cluster, laptop: &'a str, servers: &[(&str, &str)]) -> SshLab<'a> {
        let root = installation();
        let host = cluster.host();
        let aliases: String = servers
            .iter()
            .map(|(name, address)| format!("Host {name}\nHostName {address}\n"))
            .collect();
        host.write_file("aliases", aliases);
        host.script(r#"mkdir -p ssh /run/sshd; cd ssh
            ssh-keygen -q -t ed25519 -N '' -f key
            printf '%s\n' "HostKey $PWD/key" "AuthorizedKeysFile $PWD/key.pub" 'StrictModes no' 'PidFile none' >server
            printf '%s\n' "IdentityFile $PWD/key" "UserKnownHostsFile $PWD/known" | cat - ../aliases >client
            echo "* $(cat key.pub)" >known
            printf '#!/bin/sh\nexec /usr/bin/ssh -oControlPersist=1 -F %s "$@"' $PWD/client >ssh; chmod +x ssh
            printf '%s\n' "root:*:0:0::$PWD:/bin/sh" 'sshd:*:65534:65534::/:/bin/false' >passwd"#).ok();
        let directory = host.path("ssh");
        let script = format!(
            r#"cd {}; mount --bind passwd /etc/passwd; mkdir -p /run/sshd
            export LD_LIBRARY_PATH=$(echo {root}/usr/lib/*-linux-gnu)
            exec {root}/usr/sbin/sshd -D -e -f server -o "SetEnv PATH=$PATH $(env | grep ^MINI_ | xargs)""#,
            directory.display()
        );
        let start = |(name, _): &(&str, &str)| {
            let mut command = cluster.command(name, "sh");
            command.args(["-ec", &script]);
            let server = Running::start(command);
            eventually("sshd listens", || {
                server.stderr().contains("Server listening").then_some(())
            });
            server
        };
        SshLab {
            cluster,
            laptop,
            _servers: servers.iter().map(start).collect(),
        }
    }

    /// Runs a shell script on the laptop, in the directory of the lab's host. `MINI_HOST` is
    /// `ssh://root@node1`.
    #[track_caller]
    pub fn laptop(&self, script: &str) -> Output {
        let mut command = self.cluster.command(self.laptop, "sh");
        let script = format!(
            "cd {}; export PATH=$PWD/ssh:$PATH XDG_RUNTIME_DIR=/run/sshd MINI_HOST=ssh://root@node1; {script}",
            self.cluster.host().directory().display()
        );
        command.args(["-ec", &script]);
        // `node add` waits a minute for a path before it gives up.
        Running::start(command).wait_for(testkit::wait::timeout() * 3)
    }
}

/// Returns the directory that OpenSSH's server was unpacked in.
fn installation() -> String {
    let mut setup = Command::new(repository().join("tests/setup/debian"));
    setup.args(["bookworm", "sshd", "openssh-server", "libwrap0"]);
    run(setup).ok().text()
}
