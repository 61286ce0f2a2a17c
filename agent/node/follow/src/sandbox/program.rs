//! Runs a program of the host in a sandbox, to its end.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use runtime::sandbox::{Access, ProgramSandbox, SharedPath};
use rustix::process::{Signal, pidfd_send_signal};

use super::limits::{self, Disk};
use super::relay::{self, Server};
use super::{MEMORY, USER};
use crate::error::Error;

/// The programs and libraries of the distributions.
const PROGRAMS: [&str; 7] = [
    "/usr",
    "/bin",
    "/sbin",
    "/lib",
    "/lib64",
    "/etc/alternatives",
    "/nix/store",
];

/// The settings that they need to find libraries, and to check the certificate of a server.
const SETTINGS: [&str; 8] = [
    "/etc/ld.so.cache",
    "/etc/ssl/certs",
    "/etc/ssl/cert.pem",
    "/etc/ssl/openssl.cnf",
    "/etc/ca-certificates",
    "/etc/pki/ca-trust",
    "/etc/pki/tls/certs",
    "/etc/crypto-policies",
];

const DEVICES: [&str; 2] = ["/dev/null", "/dev/urandom"];

/// A program, and all that its sandbox has beyond the system's programs.
pub(crate) struct Program {
    /// It starts without variables, except for `PATH`.
    pub(crate) command: Command,
    /// The paths that it may write to.
    pub(crate) disk: Disk,
    /// The servers that it can reach.
    pub(crate) servers: Vec<Server>,
    name: &'static str,
    time: Duration,
    paths: Vec<(PathBuf, Access)>,
    files: Vec<(PathBuf, Vec<u8>)>,
}

impl Program {
    /// Finds a program, which is to end within `time`; `None` if it is not installed.
    pub(crate) fn new(name: &'static str, time: Duration) -> Option<Program> {
        let path = sys::program::find(name)?.canonicalize().ok()?;
        let mut command = Command::new(&path);
        command
            .env_clear()
            .env("PATH", "/usr/local/bin:/usr/bin:/bin");

        let mut program = Program {
            command,
            disk: Disk::default(),
            servers: Vec::new(),
            name,
            time,
            paths: Vec::new(),
            files: Vec::new(),
        };
        for (paths, access) in [
            (&PROGRAMS[..], Access::Execute),
            (&SETTINGS[..], Access::Read),
            (&DEVICES[..], Access::Device),
        ] {
            for path in paths {
                program.share(Path::new(path), access);
            }
        }
        program.share(&path, Access::Execute);
        Some(program)
    }

    /// Lets the program use a path of the host, if that exists.
    pub(crate) fn share(&mut self, path: &Path, access: Access) {
        let mut shared = self.paths.iter();
        let is_shared = shared.any(|(above, _)| path.starts_with(above));
        if !is_shared && path.exists() {
            self.paths.push((path.to_owned(), access));
        }
    }

    /// Gives the program a file that the host doesn't have.
    pub(crate) fn add_file(&mut self, path: &Path, content: impl Into<Vec<u8>>) {
        self.files.push((path.to_owned(), content.into()));
    }

    /// Runs the program without input, and returns its output.
    ///
    /// # Errors
    /// It can't be started, has exceeded a limit, or has failed because a server doesn't answer.
    pub(crate) fn run(mut self) -> Result<Output, Error> {
        // A server and its proxy can only be told apart by their addresses.
        self.servers.dedup_by_key(|server| server.address_inside());
        let sandbox = self.sandbox()?;

        self.command.stdin(Stdio::null());
        self.command.stdout(Stdio::piped()).stderr(Stdio::piped());
        sys::debug_log::child_process(self.name, self.command.get_args().next());
        let (child, confined) = sandbox.spawn(self.command)?;
        let process = sys::process::pidfd(child.id().cast_signed())?;

        let (running, watched) = mpsc::channel();
        let watch = || {
            let result = limits::watch(self.name, self.time, &self.disk, watched);
            if result.is_err() {
                // It is the first process of its namespace, so the others end with it.
                let _ = pidfd_send_signal(&process, Signal::KILL);
            }
            result
        };
        thread::scope(|scope| {
            let watcher = scope.spawn(watch);
            let routes = self.servers.iter().zip(&confined.listeners);
            let relays: Vec<_> = routes
                .map(|(server, listener)| scope.spawn(|| server.serve(listener)))
                .collect();

            let output = sys::program::finish(child);
            drop(running);
            confined.listeners.iter().for_each(relay::close);

            watcher.join().expect("watching doesn't panic")?;
            self.disk.check()?;
            let output = output?;
            // The program only sees that its connection was closed.
            for relay in relays.into_iter().filter(|_| !output.status.success()) {
                relay.join().expect("relaying doesn't panic")?;
            }
            Ok(output)
        })
    }

    fn sandbox(&mut self) -> Result<ProgramSandbox, Error> {
        let mut hosts = String::from("127.0.0.1 localhost\n");
        for server in &self.servers {
            hosts += &format!("{} {}\n", server.address_inside().ip(), server.host);
        }
        self.add_file(Path::new("/etc/hosts"), hosts);
        self.add_file(
            Path::new("/etc/nsswitch.conf"),
            "passwd: files\nhosts: files\n",
        );
        // `ssh` refuses to run for a user without a name.
        self.add_file(
            Path::new("/etc/passwd"),
            format!("follow:x:{USER}:{USER}::/:/bin/sh\n"),
        );

        let mut paths = Vec::new();
        for (path, access) in &self.paths {
            paths.push(SharedPath::open(path, *access)?);
        }
        for path in &self.disk.paths {
            paths.push(SharedPath::open(path, Access::Write)?);
        }

        Ok(ProgramSandbox {
            user: USER,
            paths,
            files: std::mem::take(&mut self.files),
            addresses: self.servers.iter().map(Server::address_inside).collect(),
            memory: MEMORY,
            file_size: self.disk.limit.bytes,
        })
    }
}
