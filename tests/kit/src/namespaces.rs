//! The network and mount namespaces of a host.

use std::fs::File;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::thread;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};

/// A network namespace and a private mount namespace, kept open by file descriptors.
#[derive(Clone, Debug)]
pub struct Namespaces {
    net: Arc<OwnedFd>,
    mnt: Arc<OwnedFd>,
}

impl Namespaces {
    /// Creates both namespaces. This needs root.
    pub fn new() -> Namespaces {
        let made = thread::spawn(|| {
            unshare_mounts();
            unshare_network();
            Namespaces {
                net: Arc::new(
                    File::open("/proc/thread-self/ns/net")
                        .expect("the network namespace")
                        .into(),
                ),
                mnt: Arc::new(
                    File::open("/proc/thread-self/ns/mnt")
                        .expect("the mount namespace")
                        .into(),
                ),
            }
        });
        made.join().expect("the namespaces are made")
    }

    /// Runs `work` on a thread in both namespaces. What it opens or starts stays there.
    pub fn enter<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        thread::scope(|scope| {
            let inside = scope.spawn(|| {
                self.join();
                work()
            });
            inside
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// Starts a thread in both namespaces.
    pub fn spawn<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> thread::JoinHandle<T> {
        let namespaces = self.clone();
        thread::spawn(move || {
            namespaces.join();
            work()
        })
    }

    /// Makes `command` start in both namespaces.
    pub fn start_inside(&self, command: &mut Command) {
        let namespaces = self.clone();
        let enter = move || {
            setns(namespaces.net.as_fd(), CloneFlags::CLONE_NEWNET)?;
            setns(namespaces.mnt.as_fd(), CloneFlags::CLONE_NEWNS)?;
            Ok(())
        };
        // SAFETY: between fork and exec the closure makes two system calls on descriptors that it
        // owns; it neither allocates nor locks.
        unsafe {
            command.pre_exec(enter);
        }
    }

    /// A path of the network namespace for other processes, such as `ip link set ... netns`.
    pub fn net_path(&self) -> PathBuf {
        format!("/proc/{}/fd/{}", std::process::id(), self.net.as_raw_fd()).into()
    }

    /// Whether a process is in this network namespace.
    pub fn contains(&self, pid: i32) -> bool {
        let ours = std::fs::metadata(self.net_path()).map(|meta| (meta.dev(), meta.ino()));
        let theirs =
            std::fs::metadata(format!("/proc/{pid}/ns/net")).map(|meta| (meta.dev(), meta.ino()));
        matches!((ours, theirs), (Ok(ours), Ok(theirs)) if ours == theirs)
    }

    fn join(&self) {
        unshare(CloneFlags::CLONE_FS).expect("a thread with a file system view of its own");
        setns(self.net.as_fd(), CloneFlags::CLONE_NEWNET).expect("enter the network namespace");
        setns(self.mnt.as_fd(), CloneFlags::CLONE_NEWNS).expect("enter the mount namespace");
    }
}

impl Default for Namespaces {
    fn default() -> Namespaces {
        Namespaces::new()
    }
}

/// Gives this thread a private mount namespace.
pub fn unshare_mounts() {
    unshare(CloneFlags::CLONE_NEWNS).expect("a mount namespace");
    let none: Option<&str> = None;
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none).expect("private mounts");
}

/// Gives this thread a network namespace with a loopback.
pub fn unshare_network() {
    unshare(CloneFlags::CLONE_NEWNET).expect("a network namespace");
    let up = Command::new("ip")
        .args(["link", "set", "lo", "up"])
        .status();
    assert!(
        up.expect("ip (iproute2) runs").success(),
        "the loopback comes up"
    );
}
