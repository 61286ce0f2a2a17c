//! Decides whether a name means a project of this host or a stack of its cluster.
//!
//! An application is one or the other, never both, and one that exists stays what it is. A new one
//! becomes a stack on a server, which is a host with `minid`, unless a project is asked for.

use std::time::Duration;

use api::v1::host_reply::State;
use api::v1::{HasStackRequest, StackView, VolumeSummary};
use client::Client;
use compose::Project;
use console::warn;
use engine::Record;
use model::{MountSpec, NodeRole, ProjectFiles, STACK_LABEL};
use project::labels;
use remote::binds::{binds, is_relative};

use super::adopt::refuse_unfinished;
use super::source::ProjectSource;
use super::stack::Stack;
use crate::cluster_volumes;
use crate::failure::Failure;
use crate::invocation::Invocation;

/// How long a project waits for the managers' list of volumes.
const LIST_TIMEOUT: Duration = Duration::from_secs(2);

/// What a verb does if the application does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum IfMissing {
    /// It creates a stack on a server, and a project on any other host.
    Creates,
    /// It creates a project on any host.
    CreatesProject,
    /// It finds nothing, or only volumes and networks that a project has left.
    FindsNothing,
}

/// What the name of an application means.
pub(super) enum Application {
    Project,
    Stack(Box<Stack>),
}

/// Finds out what the application of a command line is, or is going to be.
pub(super) fn find(
    source: &ProjectSource,
    if_missing: IfMissing,
    invocation: &Invocation,
) -> Result<Application, Failure> {
    let found = find_here(source, if_missing, invocation)?;

    // It may be a project of the host that is off, with its data there.
    let is_deployed_stack = matches!(&found, Application::Stack(stack) if stack.is_deployed());
    if invocation.caller.meant_another_manager() && !is_deployed_stack {
        return Err(Failure::new(format!(
            "{} is not a stack of the cluster, so no other manager can act on it; wait for the host of the context, or name another one with -H",
            source.name()?
        )));
    }
    Ok(found)
}

fn find_here(
    source: &ProjectSource,
    if_missing: IfMissing,
    invocation: &Invocation,
) -> Result<Application, Failure> {
    let wants_project = source.args.local;
    if wants_project {
        invocation.require_local()?;
    }
    if invocation.is_local() && !invocation.is_server() {
        if !wants_project {
            refuse_stack_of_root(source, invocation)?;
        }
        return Ok(Application::Project);
    }
    let name = source.name()?;
    let client = invocation.client()?;
    // Only the cluster can be reached through the daemon of another host.
    if !invocation.is_local() {
        let view = client.find_stack(&name)?;
        return Ok(Application::Stack(Stack::new(client, name, view).into()));
    }

    let mut view = None;
    let is_listed = invocation.lists_stack(&name);
    let known = match on_this_host(&name, invocation)? {
        // An unfinished adoption is both for a while, and has its own advice.
        Traces::Containers if is_listed && refuse_unfinished(source, invocation).is_ok() => {
            Known::Both
        }
        Traces::Containers => Known::Project,
        traces => match (ask(&client, &name, &mut view), traces) {
            (Ok(Known::NothingOnWorker), Traces::Tasks) => Known::StackOnWorker,
            (Ok(known), _) => known,
            (Err(_), _) if is_listed && wants_project => Known::Stack,
            (Err(failure), Traces::Tasks) => return Err(failure),
            (Err(failure), _) if is_listed => return Err(failure),
            (Err(failure), _) => Known::Unanswered(failure.into_message()),
        },
    };
    if if_missing == IfMissing::FindsNothing && !wants_project {
        warn_if_unknown(&name, &known);
    }
    let has_cluster = !matches!(known, Known::NoCluster);
    Ok(match decide(&name, known, if_missing, wants_project)? {
        Kind::Project => Application::Project,
        Kind::Stack if has_cluster => Application::Stack(Stack::new(client, name, view).into()),
        Kind::Stack => Application::Stack(Stack::before_cluster(client, name).into()),
    })
}

/// Stops an ordinary user who has forgotten `sudo`: the command would act on a project of that
/// user, and leave the stack as it is.
fn refuse_stack_of_root(source: &ProjectSource, invocation: &Invocation) -> Result<(), Failure> {
    // Without a name, the command fails with a better message.
    let Ok(name) = source.name() else {
        return Ok(());
    };
    if !invocation.lists_stack(&name)
        || matches!(on_this_host(&name, invocation)?, Traces::Containers)
    {
        return Ok(());
    }

    Err(Failure::new(format!(
        "{name} is a stack of this server; run this command as root, or add --local for a project of your own"
    )))
}

/// Returns the error for a command that a project doesn't have.
pub(super) fn needs_stack(command: &str, source: &ProjectSource) -> Failure {
    match source.name() {
        Ok(name) => Failure::new(format!(
            "{command} works only for a stack, and {name} is not one; as root on a host where minid runs, `minictl up` makes a stack of a new application, and `minictl compose adopt` of a project"
        )),
        Err(failure) => failure,
    }
}

/// In a cluster, a command that finds nothing may have been typed on the wrong node.
fn warn_if_unknown(name: &str, known: &Known) {
    if matches!(known, Known::NothingOnManager | Known::NothingOnWorker) {
        warn(&format!(
            "this node has no containers of {name}; it is not a stack, and a project is only known to its own host"
        ));
    }
}

/// Refuses a new project if a stack of its name has left data that the project would not see: that
/// of a relative bind mount, which is in a volume now, or a volume on another node.
pub(super) fn refuse_data_of_stack(
    project: &Project,
    invocation: &Invocation,
) -> Result<(), Failure> {
    let name = &project.name;
    let is_data = |mount: &MountSpec| !mount.read_only && is_relative(project, &mount.source);
    let writes_to_files = binds(&project.services).any(is_data);
    let may_miss_volumes = invocation.is_member() && !project.volumes.is_empty();
    if !(writes_to_files || may_miss_volumes)
        || matches!(on_this_host(name, invocation)?, Traces::Containers)
    {
        return Ok(());
    }

    let refusal = |data: String, advice: &str| {
        Err(Failure::new(format!(
            "stack {name} has left {data}, and a project would not see it; {advice}, or save what you need and remove it with `minictl volume rm`"
        )))
    };
    let in_volume = |path: &str, volume: &str| {
        let data = format!("the data of {path} in volume {volume}");
        refusal(data, "mount that volume as an `external` one")
    };

    let local = invocation.engine_without_heal()?.volumes().list()?;
    for volume in &local {
        if writes_to_files
            && volume.folder.is_none()
            && volume.labels.get(STACK_LABEL) == Some(name)
            && let Some(path) = volume.labels.get(ProjectFiles::PATH_LABEL)
        {
            return in_volume(path, &volume.name);
        }
    }

    for volume in volumes_of_stack(name, invocation)? {
        // A project sees a folder of its own host.
        let is_folder_here = volume.is_folder && local.iter().any(|here| here.name == volume.name);
        if writes_to_files
            && !is_folder_here
            && let Some(path) = &volume.project_path
        {
            return in_volume(path, &volume.name);
        }

        let is_wanted = project.volumes.iter().any(|own| own.name == volume.name);
        if is_wanted && local.iter().all(|here| here.name != volume.name) {
            let data = format!("volume {} on {}", volume.name, volume.node);
            return refusal(data, "bring it here with `minictl volume move`");
        }
    }
    Ok(())
}

/// Returns the volumes that a stack has created on any node. Only a manager knows them.
fn volumes_of_stack(name: &str, invocation: &Invocation) -> Result<Vec<VolumeSummary>, Failure> {
    let Some(client) = invocation.manager()? else {
        return Ok(Vec::new());
    };
    match cluster_volumes::list(&client.with_time_limit(Some(LIST_TIMEOUT))) {
        Ok(mut volumes) => {
            volumes.retain(|volume| volume.stack == name && volume.is_on_node);
            Ok(volumes)
        }
        // A project doesn't depend on the managers, which may have no leader.
        Err(failure) => {
            warn(&format!(
                "can't find out whether other nodes have data of {name}: {failure}"
            ));
            Ok(Vec::new())
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Project,
    Stack,
}

/// What a server knows about a name.
#[derive(Debug)]
enum Known {
    Project,
    Stack,
    /// Both were created at the same time, or the project while the daemon had not run since a
    /// reboot.
    Both,
    /// It is a stack, and this node is a worker.
    StackOnWorker,
    NothingOnManager,
    NothingOnWorker,
    /// The server belongs to no cluster yet.
    NoCluster,
    /// It is no project, and the cluster can't be asked for this reason.
    Unanswered(String),
}

fn decide(
    name: &str,
    known: Known,
    if_missing: IfMissing,
    wants_project: bool,
) -> Result<Kind, Failure> {
    let creates_stack = if_missing == IfMissing::Creates && !wants_project;
    match known {
        Known::Project => Ok(Kind::Project),
        Known::Both if wants_project => Ok(Kind::Project),
        Known::Both => Err(Failure::new(format!(
            "{name} is both a project of this host and a stack; remove the project with `minictl down --local -p {name}`, or the stack with `minictl stack rm {name}`"
        ))),
        Known::Stack if wants_project => Err(Failure::new(format!(
            "{name} is a stack, and can't be a project too; leave out --local, or choose another name with -p"
        ))),
        Known::Stack => Ok(Kind::Stack),
        Known::StackOnWorker => Err(Failure::new(format!(
            "{name} is a stack, and this node is not a manager; run this command on a manager"
        ))),
        Known::NothingOnManager | Known::NoCluster if creates_stack => Ok(Kind::Stack),
        Known::NothingOnWorker if creates_stack => Err(Failure::new(format!(
            "{name} would become a stack, and this node is not a manager; run this command on a manager, or add --local for a project of this host"
        ))),
        Known::NothingOnManager | Known::NoCluster | Known::NothingOnWorker => Ok(Kind::Project),
        Known::Unanswered(_) if wants_project => Ok(Kind::Project),
        Known::Unanswered(why) => Err(Failure::new(format!(
            "can't find out whether {name} is a stack: {why}\nFor a project of this host, add --local."
        ))),
    }
}

/// What a host has of an application.
enum Traces {
    /// Containers of a project.
    Containers,
    /// Tasks of a stack.
    Tasks,
    Nothing,
}

fn on_this_host(name: &str, invocation: &Invocation) -> Result<Traces, Failure> {
    let is_of_project = |record: &Record| record.own_label(labels::PROJECT) == Some(name);
    let is_of_stack = |record: &Record| record.own_label(STACK_LABEL) == Some(name);
    let engine = invocation.engine_without_heal()?;
    let own = engine
        .containers()
        .list_where(|record| is_of_project(record) || is_of_stack(record))?;

    Ok(
        if own.iter().any(|container| is_of_project(&container.record)) {
            Traces::Containers
        } else if own.is_empty() {
            Traces::Nothing
        } else {
            Traces::Tasks
        },
    )
}

/// Asks this host's daemon, and stores the stack in `view` if there is one.
fn ask(client: &Client, name: &str, view: &mut Option<StackView>) -> Result<Known, Failure> {
    let host = client.host_once()?;
    if host.state() == State::Inactive {
        return Ok(Known::NoCluster);
    }
    if host.role() != NodeRole::Manager {
        let name = name.to_owned();
        return Ok(if client.has_stack(HasStackRequest { name })?.exists {
            Known::StackOnWorker
        } else {
            Known::NothingOnWorker
        });
    }
    *view = client.find_stack(name)?;
    Ok(match view {
        Some(_) => Known::Stack,
        None => Known::NothingOnManager,
    })
}

#[cfg(test)]
mod tests {
    use super::IfMissing::{Creates, CreatesProject, FindsNothing};
    use super::*;

    #[test]
    fn an_application_stays_what_it_is_and_a_new_one_follows_its_host() {
        let unanswered = || Known::Unanswered("no leader".to_owned());
        for (known, if_missing, is_local, expected) in [
            (Known::Project, Creates, false, Some(Kind::Project)),
            (Known::Stack, Creates, false, Some(Kind::Stack)),
            (Known::Stack, FindsNothing, false, Some(Kind::Stack)),
            (Known::Stack, Creates, true, None),
            (Known::Both, FindsNothing, false, None),
            (Known::Both, FindsNothing, true, Some(Kind::Project)),
            (Known::StackOnWorker, Creates, false, None),
            (Known::StackOnWorker, Creates, true, None),
            (Known::NothingOnManager, Creates, false, Some(Kind::Stack)),
            (Known::NothingOnManager, Creates, true, Some(Kind::Project)),
            (
                Known::NothingOnManager,
                FindsNothing,
                false,
                Some(Kind::Project),
            ),
            (
                Known::NothingOnManager,
                CreatesProject,
                false,
                Some(Kind::Project),
            ),
            (Known::Stack, CreatesProject, false, Some(Kind::Stack)),
            (Known::NoCluster, Creates, false, Some(Kind::Stack)),
            (Known::NoCluster, Creates, true, Some(Kind::Project)),
            (Known::NoCluster, FindsNothing, false, Some(Kind::Project)),
            (Known::NothingOnWorker, Creates, false, None),
            (Known::NothingOnWorker, Creates, true, Some(Kind::Project)),
            (unanswered(), Creates, false, None),
            (unanswered(), CreatesProject, false, None),
            (unanswered(), FindsNothing, false, None),
            (unanswered(), Creates, true, Some(Kind::Project)),
        ] {
            let case = format!("{known:?} {if_missing:?} {is_local}");
            let decided = decide("shop", known, if_missing, is_local);
            assert_eq!(decided.ok(), expected, "{case}");
        }
    }
}
