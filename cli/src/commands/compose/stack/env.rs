//! `minictl env`.

use std::collections::BTreeMap;

use api::v1::{GetVariablesRequest, SetVariablesRequest};

use console::print_stderr;
use follow::Store;
use model::following::{
    BRANCH_VARIABLE, COMMIT_VARIABLE, Follower, PREVIEW_HOST_VARIABLE, TAG_VARIABLE,
};

use super::deployed::Stack;
use crate::arguments::compose::deployments::EnvArgs;
use crate::commands::cluster::single;
use crate::commands::compose::source::ProjectSource;
use crate::commands::follow::now::{self, check_and_report};
use crate::commands::stack::source::stored;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

pub(super) fn env(
    args: &EnvArgs,
    stack: &Stack,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    // A read-only key must get an error here, and not an empty list.
    let mut old = compose::Stored::default();
    if stack.has_cluster {
        let request = GetVariablesRequest {
            stack: stack.name.clone(),
        };
        old = stored(stack.client.get_variables(request)?);
    }

    if args.accept {
        stack.client.set_variables(SetVariablesRequest {
            stack: stack.name.clone(),
            accept: true,
            ..SetVariablesRequest::default()
        })?;
        print(&format!("The variables of {} are accepted.\n", stack.name))?;
        return Ok(0);
    }
    if args.variables.is_empty() && args.from.is_empty() && args.unset.is_empty() {
        print(
            &old.values
                .keys()
                .map(|name| format!("{name}\n"))
                .collect::<String>(),
        )?;
        return Ok(0);
    }

    let name = &stack.name;
    if let Some(unknown) = args
        .unset
        .iter()
        .find(|unset| !old.values.contains_key(*unset))
    {
        return Err(Failure::new(format!(
            "{name} has no variable {unknown}; see `minictl env -p {name}`"
        )));
    }
    let set = new_values(args, source)?;
    let mut new = old;
    new.values.retain(|name, _| !args.unset.contains(name));
    new.values.extend(set.clone());
    new.unaccepted.retain(|name| !set.contains_key(name));
    let source = &source.with_stored(new)?;

    let store = Store::new(single::ensure(invocation)?);
    let follower = store.load()?.followers.remove(name);
    let release = choose_release(args, stack, follower.as_ref(), source)?;
    store.client().set_variables(SetVariablesRequest {
        stack: name.clone(),
        set: set.into_iter().collect(),
        unset: args.unset.clone(),
        accept: false,
    })?;

    match release {
        Release::Later => {
            print(&format!(
                "The variables of {name} are stored for its {} deployment.\n",
                if stack.is_deployed() { "next" } else { "first" }
            ))?;
            Ok(0)
        }
        Release::Commit(request) => {
            print_stderr(&format!("The variables of {name} are stored.\n"));
            let code = check_and_report(&store, name, &request)?;
            if code != 0 && stack.is_deployed() {
                console::warn(&format!(
                    "{name} still has its old values; to give the new ones to the commit that runs, see `minictl deployments -p {name}`, and run `minictl follow now --commit ID {name}`"
                ));
            }
            Ok(code)
        }
        Release::Files => {
            print_stderr(&format!(
                "The variables of {name} are stored. Its compose files are deployed with them, as by `up -d`.\n"
            ));
            super::up::up_with_defaults(stack, source, invocation)
        }
    }
}

/// How changed variables reach the application.
enum Release {
    /// With its next deployment.
    Later,
    /// Its follower deploys a commit again.
    Commit(now::Request),
    /// The compose files here are deployed.
    Files,
}

/// Fails if a running application would keep its old values, unless that is asked for.
fn choose_release(
    args: &EnvArgs,
    stack: &Stack,
    follower: Option<&Follower>,
    source: &ProjectSource,
) -> Result<Release, Failure> {
    let name = &stack.name;
    match follower {
        _ if args.no_deploy => Ok(Release::Later),
        Some(follower) if follower.paused => Err(Failure::new(format!(
            "{name} is paused, so nothing would deploy the change; run `minictl follow resume {name}` first, or add --no-deploy"
        ))),
        Some(follower) => Ok(Release::Commit(now::Request {
            is_forced: true,
            commit: held_commit(stack, follower),
            ignores_warnings: false,
        })),
        None if !stack.is_deployed() => Ok(Release::Later),
        None if is_rolled_back(stack) => Err(Failure::new(format!(
            "{name} has been rolled back, and deploying its compose files could undo that; add --no-deploy, and run `minictl up -d` when the files are right"
        ))),
        None if has_own_files(stack, source)? => Ok(Release::Files),
        None => Err(Failure::new(format!(
            "{name} follows no branch, so the change needs its compose files; type this in their folder, name them with -f, or add --no-deploy"
        ))),
    }
}

/// Returns whether the newest deployment is a rollback.
fn is_rolled_back(stack: &Stack) -> bool {
    let newest = stack.view.iter().find_map(|view| view.deployments.first());
    newest.is_some_and(|deployment| deployment.rollback_to.is_some())
}

/// With `-p` alone, the files in the working directory may be those of any application.
fn has_own_files(stack: &Stack, source: &ProjectSource) -> Result<bool, Failure> {
    let found = source.found()?;
    let is_named_so = compose::project_name(found).is_ok_and(|name| name == stack.name);
    Ok(!source.args.files.is_empty() || (!found.files.is_empty() && is_named_so))
}

/// Returns the commit that runs, if the operator has gone back to it. A variable must not undo
/// that.
fn held_commit(stack: &Stack, follower: &Follower) -> Option<String> {
    let newest = stack.view.as_ref()?.deployments.first()?;
    let attempt = follower.attempt.as_ref()?;

    if newest.rollback_to.is_some() {
        Some(newest.spec.commit.clone())
    } else {
        (attempt.is_chosen && attempt.error.is_none()).then(|| attempt.version.clone())
    }
}

/// Reads the files, and then the arguments.
fn new_values(args: &EnvArgs, source: &ProjectSource) -> Result<BTreeMap<String, String>, Failure> {
    // Otherwise `PASSWORD=a$b` would be stored as `a`, where nobody can see that.
    let request = compose::Request {
        is_unattended: true,
        env: BTreeMap::new(),
        ..source.found()?.clone()
    };
    let mut values =
        compose::read_env_files(&args.paths(), &request).map_err(|error| Failure::of(&error))?;
    if values.is_empty() && !args.from.is_empty() {
        return Err(Failure::new("--from has no line of the form NAME=VALUE"));
    }

    for argument in &args.variables {
        let Some((name, value)) = argument.split_once('=').filter(|(name, _)| is_name(name)) else {
            // The argument may be a password.
            return Err(Failure::new(
                "each argument must have the form NAME=VALUE; without any, the names are listed",
            ));
        };
        values.insert(name.to_owned(), value.to_owned());
    }

    let of_commit = [
        COMMIT_VARIABLE,
        BRANCH_VARIABLE,
        TAG_VARIABLE,
        PREVIEW_HOST_VARIABLE,
    ];
    if let Some(name) = of_commit.iter().find(|name| values.contains_key(**name)) {
        return Err(Failure::new(format!(
            "{name} is set for each followed commit; choose another name"
        )));
    }
    Ok(values)
}

fn is_name(text: &str) -> bool {
    let is_letter = |letter: char| letter.is_ascii_alphanumeric() || "_.-".contains(letter);
    !text.is_empty() && text.chars().all(is_letter)
}
