//! `minirun monitor`

use std::ffi::OsString;
use std::net::SocketAddrV4;
use std::os::fd::RawFd;
use std::path::PathBuf;
use std::time::Duration;

use lexopt::prelude::*;

use super::arguments::{Id, parsed, text, usage, value};
use super::global::Global;
use crate::error::{Error, Result};
use crate::monitor::{self, Linger, Options};
use crate::options::CgroupDriver;
use crate::runtime::Runtime;

pub(super) const HELP: &str = "\
Start a container and monitor it: hold its streams, write its log, reap it and record its exit

Usage: minirun --root DIR monitor --bundle DIR --lock-fd N --log FILE --exit-file FILE --report-fd N [OPTIONS] ID

The command returns at once. The result of the start is written to the report descriptor as one line of JSON.

Options:
      --bundle DIR            Use the OCI bundle in this directory
      --runtime PROGRAM       Let this OCI runtime create the container's processes
      --cgroup-parent PATH    Move the monitor from its caller's cgroup to this one (default: mini)
      --lock-fd N             Hold this locked file (flock) while the container runs
      --log FILE              Write the container's output to this file, in CRI format
      --log-max-size BYTES    Rotate the log at this size; 0 for never (default: 10485760)
      --log-max-files N       Keep this many log files (default: 3)
      --exit-file FILE        Record the exit in this file
      --attach-fd N           Connect this socket to the container's streams
      --attach-socket PATH    Accept connections to the container's streams on this socket
      --stdin                 Take standard input from the connected sockets
      --forward N=ADDR:PORT   Forward the clients of this IPv6 socket to an IPv4 address; can be repeated
      --health-check FILE     Read the health check from this JSON file; needs --health-file
      --health-file FILE      Write the results of the health check to this file
      --health-command ARG    Run this command when the health status changes; one argument at a time, the status
                              is added as the last one
      --report-fd N           Write the result of the start to this descriptor
      --firewall-command ARG  Run this command when the host's packet filter has changed; one argument at a time,
                              needs --firewall-lock
      --firewall-lock FILE    Let only one of the monitors with the same file run the firewall command
      --resolver-file FILE    Run the firewall command also when the process whose ID is in this file exits
      --lease-file FILE       Kill the container at the time in this file, in milliseconds since the boot
      --exit-command ARG      Run this command after the container has exited; one argument at a time
      --watchdog-command ARG  Run this command if the monitor is killed; one argument at a time
      --linger-file FILE      Keep the network after the exit until open connections have delivered their data;
                              the file is locked (flock) meanwhile
      --linger-timeout MS     Keep the network no longer than this (default: 30000)
      --linger-command ARG    Run this command after the network was released; one argument at a time
";

const LOG_SIZE: u64 = 10 << 20;
const LOG_FILES: u32 = 3;
const LINGER_TIMEOUT: u64 = 30_000;

pub(super) fn run(global: &Global, parser: &mut lexopt::Parser) -> Result<i32> {
    if global.cgroup_driver == CgroupDriver::Systemd {
        return Err(Error::invalid(
            "monitor can't be combined with --systemd-cgroup, because systemd would remove the cgroup before the exit is read from it",
        ));
    }
    monitor::run(parse(global.runtime.clone(), parser)?).map(|()| 0)
}

fn parse(runtime: Runtime, parser: &mut lexopt::Parser) -> Result<Options> {
    let mut paths: [Option<PathBuf>; 10] = Default::default();
    let mut log_max_size = LOG_SIZE;
    let mut log_max_files = LOG_FILES;
    let mut lock_fd = None;
    let mut attach_fd = None;
    let mut report_fd = None;
    let mut stdin = false;
    let mut exit_command = Vec::<OsString>::new();
    let mut firewall_command = Vec::<OsString>::new();
    let mut linger_timeout = LINGER_TIMEOUT;
    let mut linger_command = Vec::new();
    let mut health_command = Vec::new();
    let mut watchdog_command = Vec::new();
    let mut cgroup_parent = "mini".to_owned();
    let mut external_runtime = None;
    let mut forwards = Vec::new();
    let mut id = Id::default();
    while let Some(argument) = parser.next().map_err(usage)? {
        match argument {
            Long("bundle") => paths[0] = Some(value(parser)?.into()),
            Long("log") => paths[1] = Some(value(parser)?.into()),
            Long("exit-file") => paths[2] = Some(value(parser)?.into()),
            Long("attach-socket") => paths[3] = Some(value(parser)?.into()),
            Long("health-check") => paths[4] = Some(value(parser)?.into()),
            Long("health-file") => paths[5] = Some(value(parser)?.into()),
            Long("firewall-lock") => paths[6] = Some(value(parser)?.into()),
            Long("linger-file") => paths[7] = Some(value(parser)?.into()),
            Long("resolver-file") => paths[8] = Some(value(parser)?.into()),
            Long("lease-file") => paths[9] = Some(value(parser)?.into()),
            Long("linger-timeout") => linger_timeout = parsed(parser)?,
            Long("linger-command") => linger_command.push(value(parser)?),
            Long("log-max-size") => log_max_size = parsed(parser)?,
            Long("log-max-files") => log_max_files = parsed(parser)?,
            Long("cgroup-parent") => cgroup_parent = text(parser)?,
            Long("lock-fd") => lock_fd = Some(parsed(parser)?),
            Long("attach-fd") => attach_fd = Some(parsed(parser)?),
            Long("report-fd") => report_fd = Some(parsed(parser)?),
            Long("exit-command") => exit_command.push(value(parser)?),
            Long("firewall-command") => firewall_command.push(value(parser)?),
            Long("health-command") => health_command.push(value(parser)?),
            Long("watchdog-command") => watchdog_command.push(value(parser)?),
            Long("runtime") => external_runtime = Some(value(parser)?.into()),
            Long("forward") => forwards.push(forward(&text(parser)?)?),
            Long("stdin") => stdin = true,
            Value(given) => id.set(given)?,
            other => return Err(usage(other.unexpected())),
        }
    }
    let [
        bundle,
        log,
        exit_file,
        attach_socket,
        health_check,
        health_file,
        firewall_lock,
        linger_file,
        resolver_file,
        lease_file,
    ] = paths;
    if health_check.is_some() && health_file.is_none() {
        return Err(missing("--health-file"));
    }
    if !firewall_command.is_empty() && firewall_lock.is_none() {
        return Err(missing("--firewall-lock"));
    }
    let needed = |path: Option<PathBuf>, name: &str| path.ok_or_else(|| missing(name));
    Ok(Options {
        runtime,
        external_runtime,
        forwards,
        bundle: needed(bundle, "--bundle")?,
        cgroup_parent: cgroup_parent.clone(),
        lock_fd: lock_fd.ok_or_else(|| missing("--lock-fd"))?,
        log: needed(log, "--log")?,
        log_max_size,
        log_max_files,
        exit_file: needed(exit_file, "--exit-file")?,
        attach_fd,
        attach_socket,
        stdin,
        health_check,
        health_file,
        health_command,
        report_fd: report_fd.ok_or_else(|| missing("--report-fd"))?,
        firewall_command,
        firewall_lock,
        resolver_file,
        lease_file,
        exit_command,
        watchdog_command,
        linger: linger_file.map(|file| Linger {
            file,
            cgroup_parent,
            timeout: Duration::from_millis(linger_timeout),
            command: linger_command,
        }),
        id: id.get()?,
    })
}

fn forward(text: &str) -> Result<(RawFd, SocketAddrV4)> {
    let parts = text.split_once('=');
    let read = parts.and_then(|(fd, target)| fd.parse().ok().zip(target.parse().ok()));
    read.ok_or_else(|| {
        Error::invalid(format!(
            "invalid --forward {text:?}: use a value such as 7=127.0.0.1:8080"
        ))
    })
}

fn missing(option: &str) -> Error {
    Error::invalid(format!(
        "minirun monitor needs {option}; see `minirun monitor --help`"
    ))
}
