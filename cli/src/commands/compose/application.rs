//! Decides whether a name means a project of this host or a stack of its cluster.
//!
//! An application is one or the other, never both, and one that exists stays what it is. A new one
//! becomes a stack on a manager, unless `--local` is given.

use api::v1::{GetStackRequest, StackView};
use client::Client;
use model::{NodeRole, STACK_LABEL};
use project::labels;
use tonic::Code;

use super::source::ProjectSource;
use super::stack::Stack;
use crate::failure::Failure;
use crate::invocation::Invocation;

/// What a verb does if the application does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum IfMissing {
    Creates,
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
    let wants_project = source.args.local;
    if wants_project {
        invocation.require_local()?;
    }
    if invocation.is_local() && !invocation.is_member() {
        return Ok(Application::Project);
    }
    let name = source.name()?;
    let client = invocation.client()?;
    // Only the cluster can be reached through the daemon of another host.
    if !invocation.is_local() {
        let view = get(&client, &name)?;
        return Ok(Application::Stack(Stack::new(client, name, view).into()));
    }

    let mut view = None;
    let known = match on_this_host(&name, invocation)? {
        Traces::Containers => Known::Project,
        traces => match (ask(&client, &name, &mut view), traces) {
            (Ok(Known::NothingOnWorker), Traces::Tasks) => Known::StackOnWorker,
            (Ok(Known::NothingOnManager), Traces::Data) => Known::Project,
            (Ok(known), _) => known,
            (Err(failure), Traces::Tasks) => return Err(failure),
            (Err(failure), _) => Known::Unanswered(failure.into_message()),
        },
    };
    Ok(match decide(&name, known, if_missing, wants_project)? {
        Kind::Project => Application::Project,
        Kind::Stack => Application::Stack(Stack::new(client, name, view).into()),
    })
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Project,
    Stack,
}

/// What a node of a cluster knows about a name.
#[derive(Debug)]
enum Known {
    Project,
    Stack,
    /// This worker has tasks of such a stack.
    StackOnWorker,
    NothingOnManager,
    NothingOnWorker,
    /// It is no project, and the cluster can't be asked for this reason.
    Unanswered(String),
}

fn decide(
    name: &str,
    known: Known,
    if_missing: IfMissing,
    wants_project: bool,
) -> Result<Kind, Failure> {
    match known {
        Known::Project | Known::NothingOnWorker => Ok(Kind::Project),
        Known::Stack if wants_project => Err(Failure::new(format!(
            "{name} is a stack, and can't be a project too; leave out --local, or choose another name with -p"
        ))),
        Known::Stack => Ok(Kind::Stack),
        Known::StackOnWorker => Err(Failure::new(format!(
            "{name} is a stack, and this node is not a manager; run this command on a manager"
        ))),
        Known::NothingOnManager if if_missing == IfMissing::Creates && !wants_project => {
            Ok(Kind::Stack)
        }
        Known::NothingOnManager => Ok(Kind::Project),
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
    /// What a project that was deployed over ssh has written to its files.
    Data,
    Nothing,
}

fn on_this_host(name: &str, invocation: &Invocation) -> Result<Traces, Failure> {
    let containers = invocation.engine_without_heal()?.containers().list(true)?;
    let has_label = |label| {
        containers
            .iter()
            .any(|container| labels::get(container, label) == name)
    };
    let uploads = engine::uploads::with_data(&invocation.config()?.data_root)?;
    Ok(if has_label(labels::PROJECT) {
        Traces::Containers
    } else if has_label(STACK_LABEL) {
        Traces::Tasks
    } else if uploads.contains_key(name) {
        Traces::Data
    } else {
        Traces::Nothing
    })
}

/// Asks this host's daemon, and stores the stack in `view` if there is one.
fn ask(client: &Client, name: &str, view: &mut Option<StackView>) -> Result<Known, Failure> {
    if client.host_once()?.role() != NodeRole::Manager {
        return Ok(Known::NothingOnWorker);
    }
    *view = get(client, name)?;
    Ok(match view {
        Some(_) => Known::Stack,
        None => Known::NothingOnManager,
    })
}

fn get(client: &Client, name: &str) -> Result<Option<StackView>, Failure> {
    let request = GetStackRequest {
        stack: name.to_owned(),
    };
    match client.get_stack(request) {
        // The managers also find a stack by the beginning of its ID.
        Ok(view) if view.stack.iter().all(|stack| stack.name != name) => Ok(None),
        Ok(view) => Ok(Some(view)),
        Err(error) if error.is(Code::NotFound) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::IfMissing::{Creates, FindsNothing};
    use super::*;

    #[test]
    fn an_application_stays_what_it_is_and_a_new_one_follows_its_host() {
        let unanswered = || Known::Unanswered("no leader".to_owned());
        for (known, if_missing, is_local, expected) in [
            (Known::Project, Creates, false, Some(Kind::Project)),
            (Known::Stack, Creates, false, Some(Kind::Stack)),
            (Known::Stack, FindsNothing, false, Some(Kind::Stack)),
            (Known::Stack, Creates, true, None),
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
            (Known::NothingOnWorker, Creates, false, Some(Kind::Project)),
            (unanswered(), FindsNothing, false, None),
            (unanswered(), Creates, true, Some(Kind::Project)),
        ] {
            let case = format!("{known:?} {if_missing:?} {is_local}");
            let decided = decide("shop", known, if_missing, is_local);
            assert_eq!(decided.ok(), expected, "{case}");
        }
    }
}
