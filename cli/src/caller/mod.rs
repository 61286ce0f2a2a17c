//! The files, variables and input of the machine where a command was typed.
//!
//! A verb that needs them gets them from here, and names all of them before it opens the engine.
//! Then the same code works in three roles:
//!
//! - On this host, the functions are those of the standard library.
//! - For another host, the verb first runs here, until it asks for the engine. What it reads is
//!   recorded, and is [forwarded](crate::forward) with the command line.
//! - On that host, it runs again and reads from the recording. It asks for trees of files when it
//!   needs them, and gets only those that the first run has offered.

mod answer;
pub(crate) mod binds;
#[cfg(target_os = "linux")]
pub(crate) mod build;
pub(crate) mod build_inputs;
pub(crate) mod inputs;
mod link;
pub(crate) mod place;
pub(crate) mod tree;
mod unpack;
pub(crate) mod wire;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{self, Read};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use compose::{FileSystem, PathKind};
use registries::auth::CredentialSource;

use crate::failure::Failure;
use answer::Offers;
pub(crate) use answer::{Destination, Source};
pub(crate) use link::Link;
use wire::{Ask, Invocation};

/// The caller's files.
pub(crate) const FILES: FileSystem = FileSystem { read, kind };

/// The name under which standard input is recorded.
const STANDARD_INPUT: &str = "";

/// Set during the first run of a command for another host.
static RECORDING: Mutex<Option<(Invocation, Offers)>> = Mutex::new(None);
/// Set on that host.
static FORWARDED: OnceLock<(Invocation, Link)> = OnceLock::new();

/// Begins the first run. With `share_logins`, the other host may ask for registry credentials.
pub(crate) fn record(share_logins: bool) {
    let offers = Offers {
        share_logins,
        ..Offers::default()
    };
    *RECORDING.lock().unwrap_or_else(PoisonError::into_inner) =
        Some((Invocation::default(), offers));
}

fn recording<T>(act: impl FnOnce(&mut (Invocation, Offers)) -> T) -> Option<T> {
    RECORDING
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .as_mut()
        .map(act)
}

/// Sends the recording, and answers the command until it ends. `send_input` is called if it needs
/// standard input, with `true` for a terminal in raw mode.
pub(crate) fn answer(stream: UnixStream, send_input: impl FnMut(bool) -> io::Result<()>) {
    let (invocation, offers) = recording(std::mem::take).unwrap_or_default();
    answer::serve(stream, invocation, offers, send_input);
}

/// Begins the run on the other host. Returns the command line.
pub(crate) fn replay(mut stream: UnixStream) -> io::Result<Vec<OsString>> {
    let invocation = wire::receive(&mut stream)?;
    Ok(FORWARDED
        .get_or_init(|| (invocation, Link::new(stream)))
        .0
        .words
        .clone())
}

/// Whether this is the first run, which must neither print nor change anything.
pub(crate) fn is_recording() -> bool {
    recording(|_| ()).is_some()
}

/// The connection to the caller, if it is another machine.
pub(crate) fn link() -> Option<&'static Link> {
    FORWARDED.get().map(|(_, link)| link)
}

/// The credentials for registries.
pub(crate) fn logins() -> CredentialSource {
    link().map_or(CredentialSource::DockerConfig, |link| {
        CredentialSource::Provider(Arc::new(link))
    })
}

/// Whether the command acts on another machine than the one where it was typed.
pub(crate) fn is_remote() -> bool {
    is_recording() || link().is_some()
}

/// Refuses something that only works if both are the same machine.
pub(crate) fn require_same_machine(what: &str, instead: &str) -> Result<(), Failure> {
    if is_remote() {
        Err(format!("{what} doesn't work on another host; {instead}").into())
    } else {
        Ok(())
    }
}

/// The working directory.
pub(crate) fn directory() -> io::Result<PathBuf> {
    FORWARDED
        .get()
        .map_or_else(std::env::current_dir, |(sent, _)| {
            Ok(sent.directory.clone())
        })
}

/// The environment. Another host only gets the variables that the command line or a file names.
pub(crate) fn variables() -> BTreeMap<String, String> {
    FORWARDED
        .get()
        .map_or_else(answer::environment, |(sent, _)| sent.variables.clone())
}

/// One of the [`variables`].
pub(crate) fn variable(name: &str) -> Option<String> {
    variables().remove(name)
}

/// Reads a small file.
pub(crate) fn read(path: &Path) -> io::Result<Vec<u8>> {
    recorded(path, || std::fs::read(path))
}

/// Reads a Dockerfile or an ignore file. If it is in the context, its links must stay in there.
pub(crate) fn read_for_build(context: &Path, path: &Path) -> io::Result<Vec<u8>> {
    let read = || sys::root::read_named(context, path, dockerfile::MAX_BYTES);
    recorded(path, read).map_err(sys::root::explain)
}

/// Sends a small file with the command. An error is recorded too, and the other host reports it if
/// it needs the file.
pub(crate) fn attach(path: &Path) {
    let _ = read(path);
}

/// Reads all of standard input, which is a small text.
pub(crate) fn read_input() -> io::Result<String> {
    let mut bytes = Vec::new();
    let bytes = recorded(Path::new(STANDARD_INPUT), || {
        io::stdin().read_to_end(&mut bytes).map(|_| bytes)
    })?;
    io::read_to_string(&bytes[..])
}

fn recorded(path: &Path, read: impl FnOnce() -> io::Result<Vec<u8>>) -> io::Result<Vec<u8>> {
    let known = match FORWARDED.get() {
        Some((sent, _)) => Some(sent.files.get(path).cloned().ok_or_else(|| {
            io::Error::other(
                "the client has not sent it; use the same version of minictl on both machines",
            )
        })?),
        None => recording(|(invocation, _)| invocation.files.get(path).cloned()).flatten(),
    };
    if let Some(known) = known {
        return known.map_err(io::Error::from_raw_os_error);
    }
    let result = read();
    recording(|(invocation, _)| {
        let copy = result.as_ref().cloned().map_err(wire::error_number);
        invocation.files.insert(path.to_owned(), copy)
    });
    result
}

fn kind(path: &Path) -> PathKind {
    if let Some((sent, _)) = FORWARDED.get() {
        return sent.kinds.get(path).copied().unwrap_or(PathKind::Other);
    }
    let kind = (FileSystem::default().kind)(path);
    recording(|(invocation, _)| invocation.kinds.insert(path.to_owned(), kind));
    kind
}

/// Lets the other host read a file or a directory.
pub(crate) fn offer(path: &Path, source: Source) {
    recording(|(_, offers)| {
        offers
            .sources
            .entry(path.to_owned())
            .or_default()
            .push(source)
    });
}

/// Lets the other host write to a path.
pub(crate) fn expect(path: &Path, destination: Destination) {
    recording(|(_, offers)| offers.destinations.insert(path.to_owned(), destination));
}

/// Must be called before standard input is read. `raw` is for a container with a terminal.
pub(crate) fn open_input(raw: bool) -> io::Result<()> {
    link().map_or(Ok(()), |link| link.ask(&Ask::Input { raw }))
}

/// Writes a small file that was [expected](expect).
pub(crate) fn write(path: &Path, content: &[u8]) -> Result<(), Failure> {
    match link() {
        Some(link) => link
            .write(path, |out| Ok(out.write_all(content)?))
            .map(drop),
        None => sys::root::refuse_link(path)
            .and_then(|()| std::fs::write(path, content))
            .map_err(|error| format!("can't write {}: {error}", path.display()).into()),
    }
}
