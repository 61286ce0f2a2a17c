//! Starts a program of the host, such as `git`, with nothing but what it is given.

use std::collections::HashSet;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::sync::mpsc::{self, Sender};
use std::thread;

use nix::errno::Errno;
use nix::sys::stat::{Mode, umask};
use rustix::process::Resource;

use super::{SharedPath, change_root};
use crate::capabilities::Sets;
use crate::error::{Error, Result};
use crate::sys::{clone, descriptors, process};
use crate::{network, seccomp};

/// What a program and its children are left with. They have a root directory, a network and process
/// IDs of their own, no capabilities, and the seccomp filter of a container.
#[derive(Debug)]
pub struct ProgramSandbox {
    /// The ID of their user and their group.
    pub user: u32,
    /// The files of the host that they see. These must include the program and its libraries.
    pub paths: Vec<SharedPath>,
    /// Read-only files that exist only in the sandbox, with their contents.
    pub files: Vec<(PathBuf, Vec<u8>)>,
    /// The only addresses that they can connect to. The caller answers there, not the machines that
    /// really have these addresses.
    pub addresses: Vec<SocketAddr>,
    /// How many bytes of memory each process may map. An allocation beyond that fails.
    pub memory: u64,
    /// The size up to which they may write a file, in bytes.
    pub file_size: u64,
}

/// A program in a sandbox. It is killed with its children when this is dropped, or when the process
/// that has started it ends.
#[derive(Debug)]
pub struct ConfinedProgram {
    /// A listener for each of the [`ProgramSandbox::addresses`], in their order.
    pub listeners: Vec<TcpListener>,
    /// Keeps the thread alive that is the program's parent.
    _parent: Sender<()>,
}

impl ProgramSandbox {
    /// Starts a command. Its program and its working directory are paths in the sandbox.
    ///
    /// # Errors
    /// The process may not mount, or the program can't be started.
    pub fn spawn(self, command: Command) -> Result<(Child, ConfinedProgram)> {
        let (report, reported) = mpsc::channel();
        let (parent, released) = mpsc::channel();

        // Namespaces belong to a thread, and its children inherit them.
        let confine = move || {
            let _ = report.send(self.start(command));
            // The signal for the death of a parent comes when its thread ends.
            let _ = released.recv();
        };
        let thread = thread::Builder::new().spawn(confine);
        thread.map_err(Error::sys("start", "a thread"))?;

        let (child, listeners) = reported.recv().expect("the thread reports first")?;
        let program = ConfinedProgram {
            listeners,
            _parent: parent,
        };
        Ok((child, program))
    }

    /// Changes the namespaces of the calling thread for good.
    fn start(self, mut command: Command) -> Result<(Child, Vec<TcpListener>)> {
        let filter = seccomp::compile(&seccomp::docker_default(&HashSet::new()))?;

        clone::unshare(libc::CLONE_FS | libc::CLONE_NEWNET | libc::CLONE_NEWPID)
            .map_err(Error::sys("make", "the namespaces of a sandbox"))?;
        let listeners = listen(&self.addresses)?;

        // Another user must be able to read the directories and files of the new root.
        umask(Mode::S_IWGRP | Mode::S_IWOTH);
        change_root(self.paths, &self.files)?;
        Sets::default().apply_bounding()?;

        let user = self.user;
        let limits = [
            (Resource::Data, self.memory),
            (Resource::Fsize, self.file_size),
            (Resource::Core, 0),
        ];
        let prepare = move || Ok(give_up_rights(user, &limits, &filter)?);
        // SAFETY: the closure only makes system calls. It takes no lock and allocates nothing, so
        // it doesn't depend on the other threads, which the child doesn't have.
        unsafe { command.pre_exec(prepare) };

        let program = PathBuf::from(command.get_program());
        let child = command.spawn();
        let child = child.map_err(Error::sys("start", program.display()))?;
        Ok((child, listeners))
    }
}

/// Listens in the network namespace of this thread, which has no interface but loopback.
fn listen(addresses: &[SocketAddr]) -> Result<Vec<TcpListener>> {
    network::set_loopback_up()?;

    let mut listeners = Vec::new();
    for address in addresses {
        if !address.ip().is_loopback() {
            network::add_loopback_address(address.ip())?;
        }
        listeners.push(TcpListener::bind(address).map_err(Error::sys("listen on", address))?);
    }
    Ok(listeners)
}

/// Runs in the child, before the program is executed.
fn give_up_rights(
    user: u32,
    limits: &[(Resource, u64)],
    filter: &[libc::sock_filter],
) -> Result<(), Errno> {
    for &(resource, value) in limits {
        match process::set_limit(resource, value, value) {
            // A limit that is lower already stays.
            Ok(()) | Err(Errno::EPERM) => {}
            Err(errno) => return Err(errno),
        }
    }

    // In the caller's session, it could type into the caller's terminal.
    nix::unistd::setsid()?;
    descriptors::close_on_exec_from(3)?;

    // This clears the capabilities too, and must come before the request for the signal.
    process::set_user(user, user, &[])?;
    process::die_with_parent(true)?;
    process::no_new_privileges()?;

    let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW as u32;
    process::set_seccomp(filter, flags).map(drop)
}
