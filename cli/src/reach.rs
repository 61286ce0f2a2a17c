//! Which verbs can act on another host. A command acts on the host that was named, or fails.
//!
//! Over ssh, a verb either asks the daemon about the cluster, or is [forwarded](crate::forward).
//! Any other connection reaches only the cluster. A verb that is not listed for that is refused
//! before it begins, and a listed one when it asks for this host's engine: see [`Context::engine`].

use crate::context::{Context, Global, ThisHost};
use crate::failure::Failure;
use crate::remote::Target;

/// The behaviour of a verb if another host is named.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reach {
    /// It fails.
    ThisHost,
    /// It asks the daemon of that host.
    Daemon,
    /// It belongs to this machine, whatever the environment and the current context say. It fails
    /// only if an option names the host.
    ThisMachine,
    /// It acts on no host, so the name doesn't matter.
    NoHost,
}

/// The context for a verb such as `volume rm`, unless it can't act on the host that was named.
pub(crate) fn context_for(
    verb: &str,
    global: Global,
    host_access: Option<&'static dyn ThisHost>,
) -> Result<Context, Failure> {
    let reach = reach(verb);
    let host = global.host.as_deref();
    let name = global.context.as_deref();
    let target = match reach {
        Reach::ThisHost | Reach::Daemon => Target::find(host, name),
        Reach::ThisMachine => Target::of_options(host, name),
        Reach::NoHost => Ok(None),
    };
    let failed = |failure: Failure| failure.with_code(failure_code(verb));
    let context = Context::new(global, target.map_err(failed)?, host_access);
    if reach != Reach::Daemon && (context.ssh_host().is_none() || forwarding(verb).is_none()) {
        context.require_local().map_err(failed)?;
    }
    Ok(context)
}

/// The exit code of a verb that can't begin. Those below 125 may be the container's.
pub(crate) fn failure_code(verb: &str) -> i32 {
    match verb.trim_start_matches("container ") {
        "run" | "create" => 125,
        _ => 1,
    }
}

/// How a verb is forwarded over ssh.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Forwarding {
    /// It may name files of this machine, so it runs here first: see [`crate::caller`].
    pub(crate) runs_here_first: bool,
    /// It may use a registry, with the credentials of this machine.
    pub(crate) shares_logins: bool,
}

/// `None` for a verb that runs on this machine.
pub(crate) fn forwarding(verb: &str) -> Option<Forwarding> {
    let (noun, name) = verb.split_once(' ').unwrap_or(("", verb));
    let (runs_here_first, shares_logins) = match (noun, name) {
        _ if matches!(reach(verb), Reach::NoHost | Reach::ThisMachine) => return None,
        ("", "ui" | "docker-socket") | ("system", "dial-stdio") => return None,
        ("" | "builder" | "compose" | "container" | "image", _) => match name {
            "build" | "create" | "pull" | "push" | "run" | "scale" | "up" => (true, true),
            "cp" | "down" | "exec" | "export" | "import" | "load" | "save" | "why" => (true, false),
            _ => (noun == "compose", false),
        },
        ("alert", "set")
        | ("volume", "backup" | "backups" | "restore")
        | ("volume", "drill" | "extract" | "files" | "verify") => (true, false),
        ("manifest", _) => (false, true),
        ("alert" | "network" | "system" | "volume", _) => (false, false),
        _ => return None,
    };
    Some(Forwarding {
        runs_here_first,
        shares_logins,
    })
}

fn reach(verb: &str) -> Reach {
    match verb.split_once(' ').unwrap_or((verb, "")) {
        ("completion" | "context" | "login" | "logout" | "search", _)
        | ("compose", "config" | "version")
        | ("stack", "config") => Reach::NoHost,
        ("internal" | "lab", _) | ("system", "install") => Reach::ThisMachine,
        ("cluster" | "node" | "stack" | "service" | "task" | "secret" | "config", _)
        | ("doctor" | "events" | "inspect" | "ui" | "why" | "images" | "push" | "rmi", _)
        | ("alert" | "certificate" | "key", _)
        | ("image", "ls" | "push" | "rm")
        | ("network", "create" | "inspect" | "ls" | "rm")
        | ("volume", "backup" | "backups" | "cancel" | "ls" | "move" | "promote" | "restore")
        | ("volume", "rm" | "rm-snapshot" | "snapshot" | "snapshots")
        | ("volume", "drill" | "extract" | "files" | "verify")
        | ("system", "doctor" | "events" | "jobs") => Reach::Daemon,
        _ => Reach::ThisHost,
    }
}
