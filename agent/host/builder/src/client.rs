//! The other end of a build that was asked for over a connection.

use std::fmt::Debug;
use std::io;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use dockerfile::Ignore;

/// Has directories, secrets and SSH agents, and is asked for those that the Dockerfile uses. Its
/// methods block.
pub trait Client: Debug + Send + Sync {
    /// Tells its directories from those of other clients and projects.
    fn key(&self, directory: &str) -> String;

    /// Copies `paths` of a directory, which may have wildcards, and what their links lead to.
    /// `cache` is empty, or as the last call with the same key and paths has left it. Returns where
    /// the files are, and the patterns that have excluded others.
    fn fetch(
        &self,
        directory: &str,
        paths: &[String],
        cache: &Path,
    ) -> io::Result<(PathBuf, Ignore)>;

    /// The value of a secret, if it has one with this ID.
    fn secret(&self, id: &str) -> io::Result<Option<Vec<u8>>>;

    /// Whether it has an SSH agent with this ID.
    fn has_agent(&self, id: &str) -> io::Result<bool>;

    /// Connects a socket to that agent, in the background.
    fn forward_agent(&self, id: &str, socket: UnixStream) -> io::Result<()>;
}
