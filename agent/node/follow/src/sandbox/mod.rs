//! The sandboxes in which the commit of a stack is read. Each has only what its program needs:
//!
//! | program | files | network |
//! |---|---|---|
//! | `git` | the system's programs, the repository, its checkout, and the follower's credentials | the Git server |
//! | the reader of compose files | the checkout, read-only | none |
//! | `sops` | the system's programs, one encrypted file, and the follower's key | none |
//!
//! So a path in a commit never leads to a credential, and a program with a credential never follows
//! such a path.

mod limits;
mod program;
mod relay;

use std::io;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;

use runtime::sandbox::{Access, Role, Sandbox, SharedPath};
use rustix::process::{Resource, Rlimit, setrlimit};

use crate::error::Error;
pub(crate) use limits::Disk;
pub use limits::Space;
pub(crate) use program::Program;
pub(crate) use relay::Server;
pub use runtime::sandbox::{host_memory, own_memory};

/// The user and the group of all these programs. Like those of the ingress and the resolver, the ID
/// is above those that systemd gives out, and below `nobody`.
pub(crate) const USER: u32 = 65527;

/// The memory of each process, in bytes.
pub const MEMORY: u64 = 512 << 20;

const SOPS_TIME: Duration = Duration::from_mins(1);

/// The processor time of a reader, in seconds. It ends one whose parent was killed.
const READER_SECONDS: u64 = 10 * 60;

/// Confines this process to the checkout at `tree`, and returns the path that this has afterwards.
/// The process must have no other threads.
///
/// # Errors
/// A step has failed. The process must exit then.
pub fn enter_checkout(tree: &Path) -> Result<PathBuf, Error> {
    // Compose names an application after its directory.
    let inside = Path::new("/checkout").join(tree.file_name().unwrap_or_default());
    let directory = SharedPath::open_as(tree, &inside, Access::Read)?;

    let limit = Rlimit {
        current: Some(READER_SECONDS),
        maximum: Some(READER_SECONDS),
    };
    setrlimit(Resource::Cpu, limit).map_err(io::Error::from)?;

    let sandbox = Sandbox {
        role: Role::Reader {
            id: USER,
            directory,
        },
        memory: MEMORY,
        file_size: None,
    };
    sandbox.enter()?;
    Ok(inside)
}

/// Runs `sops` with these arguments, the last of which names a file with this content. It has no
/// network, because the file could make it ask any address, or a key service that trusts this host.
///
/// # Errors
/// [`io::ErrorKind::NotFound`] if it is not installed.
pub fn run_sops(arguments: &[&str], content: &[u8], key_file: Option<&Path>) -> io::Result<Output> {
    let mut program = Program::new("sops", SOPS_TIME).ok_or(io::ErrorKind::NotFound)?;
    program.command.args(arguments);
    if let Some(path) = arguments.last() {
        program.add_file(Path::new(path), content);
    }
    if let Some(key_file) = key_file {
        program
            .command
            .env("SOPS_AGE_SSH_PRIVATE_KEY_FILE", key_file);
        program.share(key_file, Access::Read);
    }

    let output = program.run();
    output.map_err(|error| io::Error::other(sys::error::chain(&error)))
}
