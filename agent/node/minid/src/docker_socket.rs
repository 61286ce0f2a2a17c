//! Keeps `mini-docker-api` running for as long as the daemon runs.

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::thread;
use std::time::Duration;

use crate::options::{Options, program};

const PROGRAM: &str = "mini-docker-api";
const RESTART_DELAY: Duration = Duration::from_secs(2);

/// Starts the server if the options ask for it, and starts it again whenever it ends.
pub(crate) fn keep_serving(options: &Options) {
    if let Err(error) = link_for_managers(options) {
        tracing::warn!(%error, "managers can't reach the Docker socket of this node");
    }
    let Some(socket) = &options.docker_socket else {
        return;
    };
    let mut command = command(socket, options);
    thread::spawn(move || {
        loop {
            let reason = run(&mut command)
                .map_or_else(|error| error.to_string(), |status| status.to_string());
            tracing::warn!(reason, "{PROGRAM} is not running and will be started again");
            thread::sleep(RESTART_DELAY);
        }
    });
}

/// Links the socket to where the worker connects for the cluster view, or removes the link of an
/// earlier start.
fn link_for_managers(options: &Options) -> io::Result<()> {
    let link = options.run_root.join(api::DOCKER_SOCKET);
    if link.is_symlink() {
        std::fs::remove_file(&link)?;
    }
    match &options.docker_socket {
        Some(socket) if *socket != link => {
            std::os::unix::fs::symlink(std::path::absolute(socket)?, link)
        }
        _ => Ok(()),
    }
}

fn run(command: &mut Command) -> io::Result<ExitStatus> {
    let mut child = command.spawn()?;
    // The server ends when this pipe is closed, so it ends with the daemon even after SIGKILL.
    let _input = child.stdin.take();
    child.wait()
}

fn command(socket: &Path, options: &Options) -> Command {
    let mut settings: Vec<(&str, OsString)> = vec![
        ("--socket", socket.into()),
        ("--minid-socket", options.socket.clone().into()),
        ("--data-root", options.data_root.clone().into()),
        ("--run-root", options.run_root.clone().into()),
        ("--cgroup-parent", options.cgroup_parent.clone().into()),
    ];
    settings.extend(
        options
            .socket_group
            .iter()
            .map(|group| ("--group", group.into())),
    );
    settings.extend(
        options
            .docker_view
            .iter()
            .map(|view| ("--view", view.into())),
    );
    let insecure = options.insecure_registries.iter();
    settings.extend(insecure.map(|host| ("--insecure-registry", host.into())));

    let mut command = Command::new(program(PROGRAM));
    for (option, value) in settings {
        command.arg(option).arg(value);
    }
    command
        .arg("--end-with-input")
        .env("MINI_MINIRUN", &options.minirun)
        .env("MINI_MINICTL", &options.minictl)
        .env_remove("NOTIFY_SOCKET")
        .stdin(Stdio::piped());
    command
}
