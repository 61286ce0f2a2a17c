//! Gets the stack of a commit from a process that has nothing but the commit's files.
//!
//! ```text
//! the reader, in a sandbox                         its parent, as root
//!   loads the compose files   ── Decrypt ──▶       runs `sops` in another sandbox
//!                             ── Loaded ──▶        asks the managers whether the stack is allowed
//!   answers like a client     ◀── requests ──      builds, sends files, deploys
//! ```
//!
//! The parent never opens a path of the commit. It gets copies of contexts and mounts, as a server
//! does from a client over ssh, and believes nothing that the reader says.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Output;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use compose::Build;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::commit_files::{self, CommitFiles};
use crate::sops::{self, Format, KeyHolder};
use crate::wire::{self, Recording};
use crate::{Caller, Error, StackFiles, answer};

/// The time in which the compose files must be loaded and decrypted.
const LOAD_TIME: Duration = Duration::from_mins(2);

/// What the reader sends until it has loaded the stack.
#[derive(Serialize, Deserialize)]
enum Report {
    /// A file needs the key, which the reader must not see.
    Decrypt { format: Format, content: Vec<u8> },
    Loaded {
        files: Box<StackFiles>,
        /// The builds by the names of their services, which a project doesn't serialize.
        builds: BTreeMap<String, Build>,
    },
}

/// The reader's end of the connection.
#[derive(Debug)]
pub struct Parent(Mutex<UnixStream>);

impl Parent {
    /// Receives the order that was given to [`Reader::new`].
    pub fn connect<T: DeserializeOwned>(mut stream: UnixStream) -> io::Result<(Arc<Parent>, T)> {
        let order = wire::receive(&mut stream)?;
        Ok((Arc::new(Parent(Mutex::new(stream))), order))
    }

    /// Returns a caller that has the files and the working directory of this process, and these
    /// variables.
    pub fn caller(self: &Arc<Self>, variables: BTreeMap<String, String>) -> Caller {
        Caller::of_reader(self.clone(), variables)
    }

    /// Sends a stack, and then answers requests for its files until the parent has ended. `caller`
    /// has loaded it from the checkout at `tree`. The variables `of_commit` are arguments of each
    /// build.
    ///
    /// # Errors
    /// A file that it has read only stands in for the real one.
    pub fn hand_over(
        &self,
        mut files: StackFiles,
        caller: &Caller,
        tree: &Path,
        of_commit: &BTreeMap<String, String>,
    ) -> Result<(), Error> {
        files.offer(caller)?;
        let mut outbox = caller.take_outbox();
        let used = CommitFiles::new(tree, &outbox.recording)?;
        // A file that is decrypted for a secret may be a config too.
        for config in &files.stack.configs {
            let name = format!("config {}", config.name);
            used.refuse_encrypted(Path::new(&name), &config.data)?;
        }
        outbox.offers.commit = Some(used);

        // An argument that no Dockerfile declares would get a warning.
        let mut arguments = of_commit.clone();
        arguments.retain(|name, _| commit_files::is_in_dockerfile(name, &outbox.recording));

        let mut builds = BTreeMap::new();
        for service in &mut files.sources.services {
            if let Some(build) = &mut service.host.build {
                for (name, value) in &arguments {
                    build.args.entry(name.clone()).or_insert(value.clone());
                }
                builds.insert(service.name.clone(), build.clone());
            }
        }
        let files = Box::new(files);

        let mut stream = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        wire::send(&mut *stream, &Report::Loaded { files, builds })?;
        let no_input = |_| Err(io::Error::other("a commit has no standard input"));
        answer::serve(
            stream.try_clone()?,
            outbox.recording,
            outbox.offers,
            no_input,
        );
        Ok(())
    }
}

impl KeyHolder for Parent {
    fn decrypt(&self, format: Format, content: &[u8]) -> Result<Vec<u8>, String> {
        let content = content.to_vec();
        let mut stream = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let answer = wire::send(&mut *stream, &Report::Decrypt { format, content })
            .and_then(|()| wire::receive(&mut *stream));
        answer.map_err(|error| error.to_string())?
    }
}

/// Runs `sops` with these arguments, the last of which names a file with this content.
pub type RunSops<'a> = &'a dyn Fn(&[&str], &[u8]) -> io::Result<Output>;

/// The parent's end of the connection.
pub struct Reader {
    stream: UnixStream,
    recording: Recording,
}

impl Reader {
    /// Sends an order to the process at the other end of `stream`.
    pub fn new(mut stream: UnixStream, order: &impl Serialize) -> io::Result<Reader> {
        wire::send(&mut stream, order)?;
        Ok(Reader {
            stream,
            recording: Recording::default(),
        })
    }

    /// Waits for the stack, and decrypts files for the reader meanwhile.
    ///
    /// # Errors
    /// [`Error::Refused`] if that takes too long, and [`Error::Io`] if the reader has ended.
    pub fn load(&mut self, run_sops: RunSops<'_>) -> Result<StackFiles, Error> {
        let deadline = Instant::now() + LOAD_TIME;
        loop {
            match self.receive(deadline)? {
                Report::Decrypt { format, content } => {
                    let output = run_sops(&format.arguments(), &content);
                    let plain = sops::plain_text(output, sops::ADVICE_FOR_FOLLOWER);
                    wire::send(&mut self.stream, &plain)?;
                }
                Report::Loaded {
                    mut files,
                    mut builds,
                } => {
                    for service in &mut files.sources.services {
                        service.host.build = builds.remove(&service.name);
                    }
                    self.recording = self.receive(deadline)?;
                    self.stream.set_read_timeout(None)?;
                    return Ok(*files);
                }
            }
        }
    }

    /// Returns the caller from which the deployment of a commit gets its files. `tenant` are the
    /// commit's authors, and `logins` are theirs, by registry.
    #[cfg(target_os = "linux")]
    pub fn into_caller(
        mut self,
        commit: String,
        tenant: Arc<dyn builder::Tenant>,
        logins: BTreeMap<String, registries::auth::Credentials>,
    ) -> Caller {
        self.recording.commit = Some(commit);
        Caller::of_link(
            self.recording,
            crate::Link::to_reader(self.stream, tenant, logins),
        )
    }

    fn receive<T: DeserializeOwned>(&mut self, deadline: Instant) -> Result<T, Error> {
        let time_left = deadline.saturating_duration_since(Instant::now());
        let received = self
            .stream
            .set_read_timeout(Some(time_left))
            .and_then(|()| wire::receive(&mut self.stream));

        match received {
            Err(_) if Instant::now() >= deadline => Err(Error::refused(format!(
                "loading the compose files has taken more than {} minutes; make them smaller",
                LOAD_TIME.as_secs() / 60
            ))),
            received => Ok(received?),
        }
    }
}
