//! The errors of this crate.

use std::io;

/// Why something can't be followed or checked.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The managers have refused a request, or can't be reached.
    #[error(transparent)]
    Cluster(#[from] client::Error),
    /// A file can't be read or written.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// This text, which has no password, names no branch.
    #[error(
        "`{0}` is not a branch of a repository; use URL#BRANCH, such as git@example.org:me/shop.git#main"
    )]
    Source(String),
    /// The application with this name follows no branch.
    #[error("{0} follows no branch; see `minictl follow ls`")]
    NotFollowed(String),
    /// The repository can be read, but lacks the branch with this name.
    #[error("the repository has no branch {0}")]
    NoBranch(String),
    /// A program is not installed. The second name is that of its Debian package.
    #[error("{0} is not installed on this server; install it with `apt install {1}`")]
    NotInstalled(&'static str, &'static str),
    /// A program has failed, with this complaint.
    #[error("{0}: {1}")]
    Program(&'static str, String),
}
