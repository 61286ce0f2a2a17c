//! The uplink: a background process that connects the private network namespace to the host. It
//! runs [slirp4netns](super::slirp) for the way out, and the [relay](super::relay) of published
//! ports.
//!
//! The endpoints' records say what it has to do. A process that has changed them connects to its
//! socket: the uplink reads them again and answers with the ports that it can't publish. If there
//! are no endpoints, it removes the socket and exits. Clients take turns, so none meets an uplink
//! that is about to exit.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use sys::background::{self, StartingProcess};
use sys::files::beneath;
use sys::lock::{self, Lock};

use super::relay::{Problems, Relay};
use super::slirp::Slirp;
use crate::error::{Error, Result};
use crate::state::{State, make_dir, remove};

const SOCKET: &str = "uplink.sock";
const LOCK: &str = "uplink.lock";
/// How long a client waits for the answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// The pause before slirp4netns is started again.
const RESTART_DELAY: Duration = Duration::from_millis(200);

/// Makes the uplink follow the records. Starts it with `command` if it is needed and not running.
pub(super) fn update(state: &State, command: &[OsString]) -> Result<Problems> {
    let directory = open_run_directory(state)?;
    let path = state.run_dir().join(LOCK);
    let _guard = lock::open(&path)
        .and_then(Lock::wait)
        .map_err(Error::system("lock", path.display()))?;
    if let Ok(problems) = ask(&directory) {
        return Ok(problems);
    }
    if !is_needed(state)? {
        return Ok(Problems::new());
    }
    start(command).map_err(|error| Error::Rootless(error.to_string()))?;
    ask(&directory).map_err(Error::system("ask", "the uplink of the networks"))
}

fn ask(directory: &File) -> io::Result<Problems> {
    let mut stream = UnixStream::connect(beneath(directory, SOCKET))?;
    stream.set_read_timeout(Some(ANSWER_TIMEOUT))?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer)?;
    Ok(serde_json::from_slice(&answer)?)
}

fn start(command: &[OsString]) -> io::Result<()> {
    let (program, arguments) = command.split_first().ok_or(io::ErrorKind::InvalidInput)?;
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null());
    StartingProcess::spawn(&mut command)?.ready()
}

/// Serves until no endpoint is left, and the relay has delivered its data.
pub(super) fn serve(state: &State, netns: &Path) -> Result<()> {
    background::detach().map_err(Error::system("detach", "the uplink"))?;
    // After `kill -9` of an uplink, its slirp4netns may have the link for another moment.
    let mut slirp = Slirp::start(netns).or_else(|_| restart(netns))?;
    let mut relay = Relay::start(&open(netns)?)?;
    let socket = state.run_dir().join(SOCKET);
    remove(&socket)?;
    let directory = open_run_directory(state)?;
    let listener = UnixListener::bind(beneath(&directory, SOCKET))
        .map_err(Error::system("listen on", socket.display()))?;
    background::nowhere()
        .and_then(background::ready)
        .map_err(Error::system("redirect", "the uplink's output"))?;
    loop {
        let Some(client) = next_client(&listener, &slirp)? else {
            drop(slirp);
            slirp = restart(netns)?;
            continue;
        };
        let problems = relay.publish(&state.endpoints()?);
        if is_needed(state)? {
            answer(client, &problems);
            continue;
        }
        drop((slirp, listener));
        remove(&socket)?;
        answer(client, &problems);
        relay.drain();
        return Ok(());
    }
}

fn restart(netns: &Path) -> Result<Slirp> {
    sleep(RESTART_DELAY);
    Slirp::start(netns)
}

/// Waits for a client. Returns `None` if slirp4netns has exited.
fn next_client(listener: &UnixListener, slirp: &Slirp) -> Result<Option<UnixStream>> {
    let mut ready = [slirp.pidfd(), listener.as_fd()].map(|fd| PollFd::new(fd, PollFlags::POLLIN));
    while let Err(errno) = poll(&mut ready, PollTimeout::NONE) {
        if errno != Errno::EINTR {
            return Err(Error::system("wait for", "clients of the uplink")(errno));
        }
    }
    if ready[0].any() == Some(true) {
        return Ok(None);
    }
    let (client, _) = listener
        .accept()
        .map_err(Error::system("accept", "a client of the uplink"))?;
    Ok(Some(client))
}

fn answer(mut client: UnixStream, problems: &Problems) {
    // The client may have been killed.
    let _ = client.write_all(&serde_json::to_vec(problems).unwrap_or_default());
}

fn is_needed(state: &State) -> Result<bool> {
    Ok(!state.endpoints()?.is_empty() || !state.lingering()?.is_empty())
}

/// The socket is named through this descriptor, because its path may be too long for a socket
/// address.
fn open_run_directory(state: &State) -> Result<File> {
    make_dir(state.run_dir())?;
    open(state.run_dir())
}

pub(super) fn open(path: &Path) -> Result<File> {
    File::open(path).map_err(Error::system("open", path.display()))
}
