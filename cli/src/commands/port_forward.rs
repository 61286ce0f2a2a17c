//! `minictl port-forward`: listens on the machine where it was typed.
//!
//! Each connection gets a `minictl` of its own, whose standard streams are that connection. That
//! one reaches the host in the usual way, so the server opens no port for this.

use std::ffi::OsString;
use std::io;
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::process::{Command, Stdio};

use console::warn;

use crate::arguments::everyday::PortForwardArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn listen(args: &PortForwardArgs, invocation: &Invocation) -> Outcome {
    invocation.require_host()?;
    let checked = step("check", args, invocation)?
        .stdin(Stdio::null())
        .status()?;
    if !checked.success() {
        return Ok(1);
    }

    let (local, target) = (args.ports.local, args.ports.target);
    let listener = TcpListener::bind((args.address, local)).map_err(|error| {
        format!("listen on port {local}: {error}; for another one, write LOCAL_PORT:{target}")
    })?;
    if !args.address.to_canonical().is_loopback() {
        warn(&format!(
            "everybody who reaches {} can use this port, also the other users of this machine",
            args.address
        ));
    }
    print(&format!(
        "Forwarding {} to port {target} of {}. Press Ctrl-C to stop.\n",
        listener.local_addr()?,
        args.replica.name
    ))?;

    loop {
        let connection = remote::accept_own_user(&listener);
        if let Err(error) = connection.and_then(|client| pass_on(client, args, invocation)) {
            warn(&format!("forward a connection: {error}"));
        }
    }
}

fn pass_on(client: TcpStream, args: &PortForwardArgs, invocation: &Invocation) -> io::Result<()> {
    client.set_nodelay(true)?;
    let mut child = step("connect", args, invocation)?
        .stdin(OwnedFd::from(client.try_clone()?))
        .stdout(OwnedFd::from(client))
        .spawn()?;

    // It prints its own errors.
    std::thread::spawn(move || child.wait());
    Ok(())
}

fn step(name: &str, args: &PortForwardArgs, invocation: &Invocation) -> io::Result<Command> {
    let replica = &args.replica;
    let application = replica.application.project_name.iter();

    let mut command = Command::new(std::env::current_exe()?);
    command
        .args(global_options(invocation))
        .args(["port-forward", "--internal-step", name])
        .args(application.map(|name| format!("--project-name={name}")))
        .args(replica.index.map(|index| format!("--index={index}")))
        .args(["--", &replica.name, &args.ports.target.to_string()]);
    Ok(command)
}

/// Returns the options for the same host. Directories that only this machine's environment names
/// are left to that, because options would be sent to another host.
fn global_options(invocation: &Invocation) -> Vec<OsString> {
    let mut options = invocation.daemon_options().to_vec();
    for pair in invocation.root_options().chunks(2) {
        let name = pair[0].as_encoded_bytes();
        if std::env::args_os().any(|word| word.as_encoded_bytes().starts_with(name)) {
            options.extend_from_slice(pair);
        }
    }
    options
}
