//! Starting the server: on demand, once per host, in the background.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write};
use std::net::UdpSocket;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, dup2_stderr, dup2_stdout};
use sys::background::{self, StartingProcess};
use sys::lock::{self, Lock};

use super::parent::Parent;
use super::resolv_conf::{RESOLV_CONF, ResolvConf};
use super::server::Server;
use super::upstream;
use crate::error::{Error, Result};
use crate::model::Endpoint;
use crate::state::{State, make_dir, read, write_over};

/// The user and group of the confined child.
pub const USER: u32 = 65528;

/// A server outlives the upgrade of its program. Raise this number if it must be replaced then.
const GENERATION: u32 = 2;
const GENERATION_FILE: &str = "resolver-generation.json";

/// Serves names for the user-made networks of `run_root` until the last endpoint is gone, or
/// returns at once if another process does. It is to be started [in the
/// background](sys::background).
///
/// `rootless` says that this process is in the private network namespace of an ordinary user.
/// `child` is the command that calls [`serve_confined`].
pub fn serve(run_root: &Path, rootless: bool, child: Command) -> Result<()> {
    // The definitions are not needed: a record says enough about its network.
    let state = State::new(Path::new(""), run_root);
    let Some(mut lock) = only_one(&state)? else {
        return ready(background::nowhere());
    };
    write_over(&state.run_dir().join(GENERATION_FILE), &GENERATION)?;
    // It has two sockets for each endpoint.
    getrlimit(Resource::RLIMIT_NOFILE)
        .and_then(|(_, most)| setrlimit(Resource::RLIMIT_NOFILE, most, most))
        .map_err(Error::system("raise", "the limit of open files"))?;
    // For the monitors, and for people who look for the process.
    lock.set_len(0)
        .and_then(|()| writeln!(lock, "{}", std::process::id()))
        .map_err(Error::system("write", state.resolver_lock().display()))?;
    background::detach().map_err(Error::system("detach", "the resolver"))?;
    let proxy = rootless.then_some(crate::rootless::NAME_SERVER);
    let resolv_conf = ResolvConf::new(RESOLV_CONF).with_loopback_proxy(proxy);
    let mut parent = Parent::new(state, resolv_conf);

    let (mut child, channel) =
        start_child(child).map_err(Error::system("start", "the resolver's child"))?;
    while parent.serve(&channel).is_ok() {}
    // A child that has sent nonsense is still running.
    let _ = child.kill();
    child
        .wait()
        .map(drop)
        .map_err(Error::system("wait for", "the resolver's child"))
}

/// Leaves the output to the child, which says there that it is ready, or why not.
fn start_child(mut command: Command) -> io::Result<(Child, UnixStream)> {
    let nowhere = background::nowhere()?;
    let (channel, input) = UnixStream::pair()?;
    let child = command.stdin(OwnedFd::from(input)).spawn()?;
    dup2_stdout(&nowhere)?;
    dup2_stderr(&nowhere)?;
    Ok((child, channel))
}

/// Answers queries, as the child of [`serve`]. It calls `confine` before it has a socket or a
/// thread. From then on, it only uses descriptors that are open or that its parent sends.
pub fn serve_confined(run_root: &Path, confine: impl FnOnce() -> io::Result<()>) -> Result<()> {
    let state = State::new(Path::new(""), run_root);
    // The child of a killed parent has the ports for another moment.
    let path = state.run_dir().join("resolver-child.lock");
    let _lock = lock::open(&path)
        .and_then(Lock::wait)
        .map_err(Error::system("lock", path.display()))?;
    let nowhere = background::nowhere();
    let mut server = Server::open(&state)?;
    confine().map_err(Error::system("confine", "the resolver"))?;

    // At the start, a failure to bind is returned to the caller. Later, binding is retried with
    // every change.
    server.reload()?;
    ready(nowhere)?;
    server.run()
}

fn ready(nowhere: io::Result<File>) -> Result<()> {
    nowhere
        .and_then(background::ready)
        .map_err(Error::system("redirect", "the resolver's output"))
}

/// Takes the lock that allows only one server; `None` if one is running.
fn only_one(state: &State) -> Result<Option<Lock>> {
    let path = state.resolver_lock();
    make_dir(path.parent().unwrap_or(Path::new("/")))?;
    lock::open(&path)
        .and_then(Lock::attempt)
        .map_err(Error::system("lock", path.display()))
}

/// Whether a server runs.
pub(crate) fn is_running(state: &State) -> Result<bool> {
    Ok(only_one(state)?.is_none())
}

/// How long a resolver may take to start, or to learn of a new endpoint. That can be seconds on a
/// slow or busy machine. A resolver that can't start reports it at once.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest timeout of one query. It must exceed the response time of a busy resolver.
const LONGEST_WAIT: Duration = Duration::from_secs(3);

/// Queries the server until it knows this endpoint, and starts it if necessary. Also returns if the
/// endpoint is released meanwhile.
pub(crate) fn ensure(command: &[OsString], state: &State, endpoint: &Endpoint) -> Result<()> {
    let deadline = Instant::now() + START_TIMEOUT;
    let failed = |reason: String| Error::Resolver {
        network: endpoint.network.clone(),
        reason,
    };
    let mut wait = Duration::from_millis(10);
    while (!knows(endpoint, wait) || end_if_outdated(state)?) && state.is_recorded(endpoint) {
        if Instant::now() >= deadline {
            return Err(failed(format!(
                "no answer from {}:53 within {START_TIMEOUT:?}",
                endpoint.name_server()
            )));
        }
        // If the lock is free, no server runs. It is released at once; if several servers start,
        // one wins.
        if !is_running(state)? {
            start(command).map_err(failed)?;
        } else {
            // A server is starting, exiting or busy.
            std::thread::sleep(Duration::from_millis(2));
            wait = (wait * 2).min(LONGEST_WAIT);
        }
    }
    Ok(())
}

/// Ends the server, which has just answered, if it is of an earlier generation. Returns whether it
/// was.
fn end_if_outdated(state: &State) -> Result<bool> {
    // The PID is read first, because a new server writes it last.
    let pid = read::<i32>(&state.resolver_lock());
    if read(&state.run_dir().join(GENERATION_FILE))? >= Some(GENERATION) || !is_running(state)? {
        return Ok(false);
    }
    if let Some(pid) = pid?.filter(|pid| *pid > 1) {
        // Another command may have ended it already.
        let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
    }
    Ok(true)
}

fn start(command: &[OsString]) -> std::result::Result<(), String> {
    let Some((program, arguments)) = command.split_first() else {
        return Err("no command is given".to_owned());
    };
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null());
    StartingProcess::spawn(&mut command)
        .and_then(StartingProcess::ready)
        .map_err(|error| format!("{}: {error}", program.display()))
}

/// Whether a server answers for the endpoint's address, by the way that endpoints ask: at port 53.
fn knows(endpoint: &Endpoint, max_wait: Duration) -> bool {
    // Only the header is read, because this process has rights that the sender lacks. It must have
    // the code for no error, and a count of answers.
    let answers = || {
        ask(endpoint, max_wait)
            .is_some_and(|header| header[3] & 0x0f == 0 && header[6..8] != [0, 0])
    };
    if endpoint.is_direct() {
        // An endpoint whose namespace is gone needs no resolver.
        upstream::inside(endpoint, || Ok(answers())).is_ok_and(|answers| answers != Some(false))
    } else {
        answers()
    }
}

/// Asks for the endpoint's name, and returns the header of the response (RFC 1035, 4.1.1).
fn ask(endpoint: &Endpoint, max_wait: Duration) -> Option<[u8; 12]> {
    let [a, b, c, d] = endpoint.ip.octets();
    let name = Name::from_ascii(format!("{d}.{c}.{b}.{a}.in-addr.arpa.")).ok()?;
    let mut question = Message::query();
    question.add_query(Query::query(name, RecordType::PTR));
    let socket = UdpSocket::bind((endpoint.name_server(), 0)).ok()?;
    socket.connect((endpoint.name_server(), 53)).ok()?;
    socket.set_read_timeout(Some(max_wait)).ok()?;
    socket.send(&question.to_vec().ok()?).ok()?;
    let mut header = [0; 12];
    socket.recv(&mut header).ok()?;
    (header[..2] == question.metadata.id.to_be_bytes()).then_some(header)
}
