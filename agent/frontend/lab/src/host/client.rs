//! Starts holders, and sends requests to them.

use std::ffi::OsString;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;

use sys::background;

use super::protocol::{Request, Response, Status};
use crate::error::{Error, Result};
use crate::plan::Plan;

/// Variables of the machine's own containers and daemons, which a host must not inherit.
const HOST_VARIABLES: [&str; 5] = [
    "MINI_HOST",
    "MINI_DATA_ROOT",
    "MINI_RUN_ROOT",
    "MINI_CGROUP_PARENT",
    "MINI_LAB_ROOT",
];

#[derive(Debug)]
pub(crate) struct StartingHolder {
    process: background::StartingProcess,
    host: String,
}

/// Starts the holder of a host. `cgroup_file` is for joining its cgroup.
pub(crate) fn start(
    plan: &Plan,
    host: &str,
    command: &[OsString],
    cgroup_file: File,
) -> Result<StartingHolder> {
    let failed = |source| Error::System {
        operation: "start the process of host",
        object: host.to_owned(),
        source,
    };
    let (program, arguments) = command
        .split_first()
        .ok_or_else(|| failed(std::io::ErrorKind::InvalidInput.into()))?;
    let mut holder = Command::new(program);
    holder
        .args(arguments)
        .arg(plan.host_socket(host))
        .arg(host)
        .arg(plan.log(host))
        .stdin(cgroup_file);
    for variable in HOST_VARIABLES {
        holder.env_remove(variable);
    }
    Ok(StartingHolder {
        process: background::StartingProcess::spawn(&mut holder).map_err(failed)?,
        host: host.to_owned(),
    })
}

impl StartingHolder {
    /// Waits until the holder is ready.
    pub(crate) fn ready(self) -> Result<()> {
        self.process.ready().map_err(|error| Error::Host {
            node: self.host,
            reason: error.to_string(),
        })
    }
}

/// An open connection to a holder. The holder runs at least as long as the connection is open.
#[derive(Debug)]
pub(crate) struct HolderConnection {
    pub(crate) status: Status,
    _connection: UnixStream,
}

/// Sends a request to a holder.
pub(crate) fn ask(plan: &Plan, host: &str, request: &Request) -> Result<HolderConnection> {
    let lost = |_| Error::Lost {
        lab: plan.name.clone(),
        node: host.to_owned(),
    };
    let connection = UnixStream::connect(plan.host_socket(host)).map_err(lost)?;
    let mut line = serde_json::to_string(request)
        .map_err(std::io::Error::from)
        .map_err(Error::system("write a request to host", host))?;
    line.push('\n');
    (&connection).write_all(line.as_bytes()).map_err(lost)?;
    let mut text = String::new();
    BufReader::new(&connection)
        .read_line(&mut text)
        .map_err(lost)?;
    if text.is_empty() {
        return Err(lost(std::io::ErrorKind::UnexpectedEof.into()));
    }
    let answer: Response = serde_json::from_str(&text)
        .map_err(std::io::Error::from)
        .map_err(Error::system("read the answer of host", host))?;
    match answer {
        Ok(status) => Ok(HolderConnection {
            status,
            _connection: connection,
        }),
        Err(reason) => Err(Error::Refused {
            node: host.to_owned(),
            reason,
        }),
    }
}

/// A namespace of a host: `net`, `mnt` or `uts`.
pub(crate) fn namespace(holder: &HolderConnection, kind: &str) -> Result<OwnedFd> {
    let path = format!("/proc/{}/ns/{kind}", holder.status.holder);
    let file = File::open(&path).map_err(Error::system("open", &path))?;
    Ok(file.into())
}
