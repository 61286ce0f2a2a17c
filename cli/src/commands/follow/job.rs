//! What the process that [deploys a commit](super::deploy) and its parent say to each other: lines
//! of JSON on its standard input, which is a socket.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use model::following::Inputs;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::failure::Failure;

/// The commit that the process is to deploy. It contains secrets.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Job {
    /// The name of the application.
    pub(crate) name: String,
    /// Whether that name overrides one in the files.
    pub(crate) is_named: bool,
    /// The short ID of the commit.
    pub(crate) commit: String,
    /// The directory with its files.
    pub(crate) tree: PathBuf,
    /// The directory of the compose files in there.
    pub(crate) directory: String,
    pub(crate) files: Vec<String>,
    pub(crate) env_files: Vec<String>,
    /// The variables that the server holds for the application.
    pub(crate) variables: BTreeMap<String, String>,
    /// The variables that describe the commit, such as `MINI_COMMIT`.
    pub(crate) of_commit: BTreeMap<String, String>,
    /// The file with the key for SOPS.
    pub(crate) key_file: Option<PathBuf>,
    /// See [`model::following::FollowerSpec::logins`].
    pub(crate) logins: BTreeMap<String, String>,
    /// The quotas of its deploy key.
    pub(crate) quotas: BTreeMap<String, u64>,
    /// Whether a warning about data doesn't stop it.
    pub(crate) ignores_warnings: bool,
    /// The follower that has made the application, if that is a preview.
    pub(crate) preview_of: Option<String>,
    /// Whether the volumes are [filled](Step::CopyData) before anything starts.
    pub(crate) copies_data: bool,
}

/// A step that the process asks its parent for.
#[derive(Serialize, Deserialize)]
pub(crate) enum Step {
    /// It has built and sent everything, and needs the files of the commit no longer.
    Built {
        inputs: Inputs,
        /// The URLs of the application's sites.
        addresses: Vec<String>,
        /// All their host names.
        hosts: Vec<String>,
    },
    /// The volumes of its preview exist, and no task runs yet.
    CopyData,
}

/// One end of the socket.
pub(crate) struct Channel(BufReader<UnixStream>);

impl Channel {
    pub(super) fn new(stream: UnixStream) -> Channel {
        Channel(BufReader::new(stream))
    }

    /// Receives the job of this process from its parent.
    pub(crate) fn connect() -> io::Result<(Channel, Job)> {
        let stream = io::stdin().as_fd().try_clone_to_owned()?;
        let mut channel = Channel::new(stream.into());
        let job = channel.receive()?;
        Ok((channel, job))
    }

    /// Has the parent take a step, and fails if that does.
    pub(crate) fn ask(&mut self, step: &Step) -> Result<(), Failure> {
        self.send(step)?;
        self.receive::<Result<(), String>>()?.map_err(Failure::new)
    }

    /// Sends a job, and takes the steps that its process asks for until that has ended.
    pub(super) fn serve(
        mut self,
        job: &Job,
        mut take: impl FnMut(Step) -> Result<(), Failure>,
    ) -> io::Result<()> {
        self.send(job)?;
        loop {
            let step = self.receive()?;
            self.send(&take(step).map_err(Failure::into_message))?;
        }
    }

    fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        writeln!(self.0.get_mut(), "{}", serde_json::to_string(message)?)
    }

    fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        Ok(serde_json::from_str(&line)?)
    }
}
