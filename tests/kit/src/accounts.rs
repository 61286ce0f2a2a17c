//! Ordinary users on a test host. They exist only in its mount namespace.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use testkit::wait;

use crate::args::Args;
use crate::command::{Output, Running, run};
use crate::host::{Host, binary};
use crate::leaks::{self, HostResources};

/// Name, ID, and the first of 65536 subordinate IDs.
const USERS: [(&str, u32, Option<u32>); 3] = [
    ("ann", 61001, Some(700_000)),
    ("bob", 61002, Some(800_000)),
    ("carl", 61003, None),
];
const MOUNT_POINTS: &str = "/etc/passwd /etc/subuid /etc/subgid /dev/net /run";

/// The users `ann` and `bob`, and `carl` who has no subordinate IDs. Each has a home and a runtime
/// directory, and `minictl` in `PATH`.
///
/// Dropping this fails if a user has left files of containers behind.
#[derive(Debug)]
pub struct Accounts<'a> {
    host: &'a Host,
}

impl<'a> Accounts<'a> {
    /// Creates the users. The host also gets an empty `/run`, and a `/dev/net/tun` that they may
    /// open.
    pub fn create(host: &'a Host) -> Accounts<'a> {
        let directory = host.directory().display();
        let mut script = format!(
            "cd {directory}; chmod 711 .; mkdir bin; mount --bind {programs} bin
             mount -t tmpfs -o mode=755 none /run; mount -t tmpfs -o mode=755 none /dev/net; mknod -m 666 /dev/net/tun c 10 200
             cp /etc/passwd passwd; touch subids\n",
            programs = binary("").display(),
        );
        for (name, id, subordinate) in USERS {
            script += &format!(
                "echo {name}:x:{id}:{id}::{directory}/{name}:/bin/sh >> passwd
                 mkdir -p /run/user; install -d -m 700 -o {id} -g {id} {name} /run/user/{id}\n"
            );
            if let Some(first) = subordinate {
                script += &format!("echo {name}:{first}:65536 >> subids\n");
            }
        }
        script += "mount --bind passwd /etc/passwd; mount --bind subids /etc/subuid; mount --bind subids /etc/subgid";
        host.sh(&script).ok();
        Accounts { host }
    }

    /// The user with this name.
    #[track_caller]
    pub fn user(&self, name: &str) -> User<'a> {
        let (name, id, _) = USERS
            .into_iter()
            .find(|user| user.0 == name)
            .expect("one of the users");
        User {
            host: self.host,
            home: self.host.path(name),
            id,
        }
    }

    fn files_left(&self) -> Vec<String> {
        let of_user = |name: &str| {
            let user = self.user(name);
            let resources = HostResources {
                data: user.data_root(),
                run: user.run_root(),
                ..self.host.resources()
            };
            self.host.namespaces().enter(|| leaks::files(&resources))
        };
        USERS.iter().flat_map(|user| of_user(user.0)).collect()
    }
}

impl Drop for Accounts<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            return;
        }
        wait::within(Duration::from_secs(5), || {
            self.files_left().is_empty().then_some(())
        });
        assert_eq!(self.files_left(), [""; 0], "left behind by the users");
        let programs = self.host.path("bin");
        let unmount = format!("umount --lazy {MOUNT_POINTS} {}", programs.display());
        self.host.sh(&unmount).ok();
    }
}

/// An ordinary user, without any `MINI_` or `XDG_` variables.
#[derive(Debug)]
pub struct User<'a> {
    host: &'a Host,
    /// The home directory, which is also the working directory of commands.
    pub home: PathBuf,
    /// The user ID, and the group ID.
    pub id: u32,
}

impl User<'_> {
    /// The default data root of this user.
    pub fn data_root(&self) -> PathBuf {
        self.home.join(".local/share/mini")
    }

    /// The default run root of this user, in the host's mount namespace.
    pub fn run_root(&self) -> PathBuf {
        format!("/run/user/{}/mini", self.id).into()
    }

    /// A command that runs `program` as this user, who is also in the group `users`.
    pub fn command(&self, program: &str) -> Command {
        let id = self.id.to_string();
        let path = format!("{}:/usr/bin:/bin", self.host.path("bin").display());
        let mut command = self.host.command("/usr/bin/setpriv");
        command
            .env_clear()
            .env("HOME", &self.home)
            .env("PATH", path)
            .args(["--reuid", &id, "--regid", &id, "--groups", "users"])
            .args(["env", "--chdir"])
            .arg(&self.home)
            .arg(program);
        command
    }

    /// Runs a shell script.
    #[track_caller]
    pub fn sh(&self, script: &str) -> Output {
        let mut command = self.command("sh");
        command.args(["-ec", script]);
        run(command)
    }

    /// Starts `minictl` in the background.
    #[track_caller]
    pub fn spawn(&self, arguments: impl Args) -> Running {
        let mut command = self.command("minictl");
        command.args(arguments.args());
        Running::start(command)
    }

    /// Runs `minictl`.
    #[track_caller]
    pub fn minictl(&self, arguments: impl Args) -> Output {
        self.spawn(arguments).wait()
    }

    /// The IDs of this user's processes in the host's network namespace whose command line contains
    /// `text`.
    pub fn processes(&self, text: &str) -> Vec<i32> {
        let read = |pid: i32, name: &str| {
            fs::read_to_string(format!("/proc/{pid}/{name}")).unwrap_or_default()
        };
        let mut found = self.host.resources().processes();
        found.retain(|pid| {
            read(*pid, "status").contains(&format!("\nUid:\t{}\t", self.id))
                && read(*pid, "cmdline").replace('\0', " ").contains(text)
        });
        found
    }
}
