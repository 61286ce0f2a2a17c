//! The holder: a process that creates the namespaces of a host and keeps them.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::RawFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use network::Netns;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::prctl::set_child_subreaper;
use nix::unistd::{close, sethostname};
use sys::background;

use super::daemon::{DaemonSupervisor, spawn_thread};
use super::protocol::{Request, Response};
use crate::cgroups;
use crate::error::{Error, Result};
use crate::plan::invalid;

/// The priority of a host's daemon, which gets three times the CPU share of other sessions. A
/// higher one would slow down processes that it waits for, such as containers and monitors.
const NICE: &str = "-5";

/// Runs the holder of a host. The host command of [`Labs::new`](crate::Labs::new) has to call this
/// with its remaining arguments, in a process with one thread. Standard input is the `cgroup.procs`
/// file of the host. Returns only on failure; the caller prints the error on standard error.
pub fn serve(words: &[OsString]) -> Result<()> {
    let (listener, log) = begin(words)?;
    let log_file = File::options().append(true).create(true).open(log);
    log_file
        .and_then(background::ready)
        .map_err(Error::system("write to", log.display()))?;

    let supervisor = Arc::new(DaemonSupervisor::new(log.into()));
    let reaper = Arc::clone(&supervisor);
    spawn_thread("reaper", move || reaper.reap()).map_err(Error::system("start", "a thread"))?;
    for connection in listener.incoming() {
        let connection = connection.map_err(Error::system("accept on", "the host's socket"))?;
        let supervisor = Arc::clone(&supervisor);
        // Without a thread the asker sees its connection end.
        let _ = spawn_thread("request", move || {
            let _ = handle_connection(connection, &supervisor);
        });
    }
    Ok(())
}

/// Creates and enters the namespaces, and listens for requests.
fn begin(words: &[OsString]) -> Result<(UnixListener, &OsString)> {
    let [socket, hostname, log] = words else {
        let given = format!("{words:?}");
        let reason = "a holder is given its socket, its name and a log";
        return Err(invalid("words of a holder", &given, reason));
    };
    // From here on it dies with its cgroup; if that is gone by now, so is the lab.
    cgroups::enter(io::stdin())?;
    background::detach().map_err(Error::system("leave", "the session"))?;
    close_inherited();
    raise_priority();
    // Orphans of the host become children of this process, which reaps them.
    set_child_subreaper(true).map_err(Error::system("become", "a subreaper"))?;

    let netns = Netns::create()?;
    setns(&netns, CloneFlags::CLONE_NEWNET)
        .map_err(Error::system("enter", "a network namespace"))?;
    unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWUTS)
        .map_err(Error::system("make", "a mount and a UTS namespace"))?;
    let none: Option<&str> = None;
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)
        .map_err(Error::system("make private", "all mounts"))?;
    sethostname(hostname).map_err(Error::system("set", "the host name"))?;
    let listener = UnixListener::bind(Path::new(socket))
        .map_err(Error::system("listen on", Path::new(socket).display()))?;
    Ok((listener, log))
}

/// A real host's daemon has a machine that others' clients don't keep busy: here it has one soon
/// when it needs one. What it starts begins sessions of its own, and shares as others do. It does
/// nothing where the kernel groups by cgroups alone (sched(7), "The autogroup feature").
fn raise_priority() {
    let _ = fs::write("/proc/self/autogroup", NICE);
}

/// Closes what the caller had left open beside the standard streams: a pipe or a lock of a script
/// is not kept by a host. The process has opened nothing itself by now.
fn close_inherited() {
    let entries = fs::read_dir("/proc/self/fd")
        .into_iter()
        .flatten()
        .flatten();
    let numbers = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<RawFd>().ok());
    // The listing's own descriptor is among them, and closed by then.
    for number in numbers.collect::<Vec<_>>() {
        if number > 2 {
            let _ = close(number);
        }
    }
}

fn handle_connection(connection: UnixStream, supervisor: &DaemonSupervisor) -> io::Result<()> {
    connection.set_read_timeout(Some(Duration::from_secs(5)))?;
    let mut line = String::new();
    BufReader::new(&connection).read_line(&mut line)?;
    let answer: Response = match serde_json::from_str::<Request>(&line) {
        Ok(request) => supervisor.handle(&request),
        Err(error) => Err(format!("does not understand {line:?}: {error}")),
    };
    let mut text = serde_json::to_string(&answer)?;
    text.push('\n');
    (&connection).write_all(text.as_bytes())?;
    // The connection stays until the other side is through with this process' pid.
    let _ = BufReader::new(&connection).read_line(&mut line);
    Ok(())
}
