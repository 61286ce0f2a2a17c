//! The errors of this crate.

use std::io;
use std::time::Duration;

use spec::units::decimal;

use crate::sandbox::Space;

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
        "`{0}` is not a branch of a repository; use URL#BRANCH, such as git@example.org:me/shop.git#main, or a pattern with one `*`"
    )]
    Source(String),
    /// The application with this name follows no branch.
    #[error("{0} follows no branch; see `minictl follow ls`")]
    NotFollowed(String),
    /// The repository can be read, but lacks the commit or the tag with this name.
    #[error("the repository has no commit or tag {0}; see `git log`, and give its whole ID")]
    NoCommit(String),
    /// The application would get an empty directory in place of the submodule with this path.
    #[error(
        "{0} is a submodule, which a followed commit doesn't have; commit its files, leave it out with .dockerignore, or deploy with a key from CI"
    )]
    Submodule(String),
    /// A program is not installed. The second name is that of its Debian package.
    #[error("{0} is not installed on this server; install it with `apt install {1}`")]
    NotInstalled(&'static str, &'static str),
    /// A program has failed, with this complaint.
    #[error("{0}: {1}")]
    Program(&'static str, String),
    /// A sandbox can't be made.
    #[error("make a sandbox")]
    Sandbox(#[from] runtime::Error),
    /// No connection can be made to the server with this address.
    #[error("connect to {0}")]
    Unreachable(String, #[source] io::Error),
    /// A program was killed, because it has not ended in this time.
    #[error("{0} has not ended in {minutes} minutes", minutes = .1.as_secs() / 60)]
    TooSlow(&'static str, Duration),
    /// The files of a commit take more than this space.
    #[error(
        "the commit needs more than {} or {} files, with its repository; the limit is {} and half of the free disk, so make room, remove files, or deploy with a key from CI",
        decimal(.0.bytes),
        .0.entries,
        decimal(Space::MOST.bytes)
    )]
    TooLarge(Space),
    /// Git has the commit, but refuses to write its files, with this complaint.
    #[error("git can't check this commit out: {0}")]
    InvalidCommit(String),
    /// The ssh server has shown another key than before.
    #[error(
        "the host key of the Git server has changed, so another machine may be posing as it; if you know why it has changed, run `minictl follow add` again with --new-host-key"
    )]
    HostKeyChanged,
    /// The HTTP server has not accepted the follower's user name and password.
    #[error(
        "the Git server refuses the password; run `minictl follow add` again with --password-stdin, and a token that may read the repository"
    )]
    WrongPassword,
    /// A password was given for a source that can't have one.
    #[error(
        "a password needs an address with a user name, such as https://me@example.org/me/shop.git"
    )]
    NoUser,
}
