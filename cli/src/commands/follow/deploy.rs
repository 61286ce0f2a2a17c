//! `minictl internal deploy-branch`: does the work that is due for one followed application.
//!
//! A commit is deployed by a process of its own. That has nothing but a deploy key, which lasts for
//! this one deployment, and asks this process for the few steps that need more rights.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::time::{Duration, SystemTime};

use api::v1::{GetVariablesRequest, RemoveKeyRequest};
use client::Client;
use follow::deployment::{Commit, Deployment};
use follow::{Ended, Error, Store, Workspace};
use model::DeployKey;
use model::following::{
    BRANCH_VARIABLE, BRANCHES, COMMIT_VARIABLE, PREVIEW_HOST_VARIABLE, TAG_VARIABLE, TAGS,
};
use orchestrator::following::{Work, due_work};
use tonic::Code;

use super::background::become_background_work;
use super::job::{Channel, Job, Step};
use super::preview;
use crate::commands::key::create::issue;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

/// It outlasts the longest deployment, and expires even if nobody is left to revoke it.
const KEY_LIFE: Duration = Duration::from_hours(2);

pub(crate) fn deploy(name: &str, invocation: &Invocation) -> Outcome {
    become_background_work();
    let store = Store::new(invocation.client()?);
    let following = store.load()?;
    let Some(follower) = following.followers.get(name) else {
        return Ok(0);
    };
    let work = match due_work(follower, SystemTime::now().into()) {
        None => return Ok(0),
        Some(Work::Remove) => return preview::remove(&store, name),
        Some(work) => work,
    };

    let address = &follower.spec.repository;
    let repository = following.repositories.get(address);
    let repository = repository.ok_or_else(|| Error::NotFollowed(name.to_owned()))?;
    let deployment = Deployment {
        store: &store,
        name,
        follower,
        work: &work,
        workspace: &Workspace::of(&invocation.config()?, address),
    };

    let sites = RefCell::default();
    let attempt = deployment.run(repository, &|commit, gives_way| {
        let result = with_key(name, commit, gives_way, &mut sites.borrow_mut(), invocation);
        result.unwrap_or_else(|failure| Some(Ended::failed(failure.message())))
    })?;
    if let Some(attempt) = attempt {
        let alerts = alerts::Store::new(invocation.client()?);
        alerts::announce(&alerts, name, &attempt, &sites.borrow())?;
    }
    Ok(0)
}

/// Deploys a commit with a key that is made for that, and puts the addresses of its sites in
/// `sites`.
fn with_key(
    name: &str,
    commit: &Commit<'_>,
    gives_way: follow::Watcher<'_>,
    sites: &mut Vec<String>,
    invocation: &Invocation,
) -> Result<Option<Ended>, Failure> {
    let client = invocation.client()?;
    let job = job(name, commit, &client)?;
    let mut command = command(name, commit, &client, invocation)?;

    let (ours, theirs) = UnixStream::pair()?;
    command.stdin(OwnedFd::from(theirs));
    let channel = Channel::new(ours.try_clone()?);
    let store = Store::new(invocation.client()?);
    let ended = std::thread::scope(|scope| {
        // If the process has ended early, its log says why.
        scope.spawn(move || {
            channel.serve(&job, |step| take_step(step, name, commit, sites, &store))
        });
        let ended = follow::run_logged(command, gives_way);
        ours.shutdown(Shutdown::Both).and(ended)
    })?;

    // If the managers can't be reached now, the key expires, or the next deployment revokes it.
    let _ = revoke_key(&client, name);
    Ok(ended)
}

fn take_step(
    step: Step,
    name: &str,
    commit: &Commit<'_>,
    sites: &mut Vec<String>,
    store: &Store,
) -> Result<(), Failure> {
    match step {
        Step::Built {
            inputs,
            addresses,
            hosts,
        } => {
            commit.note_built(inputs)?;
            if commit.follower.preview.is_some() {
                preview::refuse_hosts_of_others(store, name, &hosts)?;
            }
            *sites = addresses;
            Ok(())
        }
        Step::CopyData => preview::copy_data(store, name),
    }
}

/// Returns the command that deploys a commit, with a new deploy key in its environment.
fn command(
    name: &str,
    commit: &Commit<'_>,
    client: &Client,
    invocation: &Invocation,
) -> Result<Command, Failure> {
    // An interrupted deployment has left its key.
    revoke_key(client, name)?;
    let spec = &commit.follower.spec;
    let key = DeployKey {
        name: DeployKey::name_for_follower(name),
        stacks: vec![name.to_owned()],
        allowances: spec.allowances.clone(),
        quotas: spec.quotas.clone(),
        ..DeployKey::default()
    };
    let (mut credential, _) = issue(client, key, KEY_LIFE)?;

    // This manager has the layers of the build already.
    let own = client.host()?.advertise_address;
    credential.managers.sort_by_key(|address| *address != own);

    let mut command = Command::new(invocation.config()?.minictl);
    command
        .args(options(invocation))
        .args(["internal", "deploy-commit"]);
    command.env_clear().env("MINI_KEY", credential.encode());
    command.envs(std::env::vars_os().filter(|(name, _)| is_shared(&name.to_string_lossy())));
    command.env("HOME", "/nonexistent");
    Ok(command)
}

fn job(name: &str, commit: &Commit<'_>, client: &Client) -> Result<Job, Failure> {
    let spec = &commit.follower.spec;
    let preview = commit.follower.preview.as_ref();

    let mut variables = BTreeMap::new();
    for stack in preview
        .map(|preview| preview.parent.as_str())
        .into_iter()
        .chain([name])
    {
        let stack = stack.to_owned();
        variables.extend(client.get_variables(GetVariablesRequest { stack })?.values);
    }

    let reference = &commit.head.reference;
    let of_commit = [
        (COMMIT_VARIABLE, Some(commit.head.commit.as_str())),
        (BRANCH_VARIABLE, reference.strip_prefix(BRANCHES)),
        (TAG_VARIABLE, reference.strip_prefix(TAGS)),
        (
            PREVIEW_HOST_VARIABLE,
            preview.and_then(|preview| preview.host.as_deref()),
        ),
    ];
    let of_commit = of_commit.into_iter();

    // The key opens the secrets of production, and anybody who can push may have a preview.
    let decrypts = spec
        .previews
        .as_ref()
        .is_none_or(|previews| previews.decrypts);
    Ok(Job {
        name: name.to_owned(),
        is_named: spec.is_named,
        commit: format!("{:.7}", commit.head.commit),
        tree: commit.tree.clone(),
        directory: spec.directory.clone(),
        files: spec.files.clone(),
        env_files: spec.env_files.clone(),
        variables,
        of_commit: of_commit
            .filter_map(|(name, value)| Some((name.to_owned(), value?.to_owned())))
            .collect(),
        key_file: commit.key_file.clone().filter(|_| decrypts),
        logins: spec.logins.clone(),
        quotas: spec.quotas.clone(),
        ignores_warnings: commit.ignores_warnings || preview.is_some(),
        preview_of: preview.map(|preview| preview.parent.clone()),
        copies_data: preview.is_some_and(|preview| preview.awaits_data_of.is_some()),
    })
}

/// Returns the options for the same roots. Which daemon is meant is left to the environment.
fn options(invocation: &Invocation) -> Vec<OsString> {
    let mut options = invocation.root_options();
    for registry in &invocation.global.insecure_registries {
        options.extend(["--insecure-registry".into(), registry.into()]);
    }
    options
}

/// Whether the deployment of a stack gets a variable of the daemon. Others may hold credentials.
fn is_shared(name: &str) -> bool {
    let is_own =
        name.starts_with("MINI_") && !matches!(name, "MINI_HOST" | "MINI_CONTEXT" | "MINI_KEY");
    is_own
        || matches!(name, "PATH" | "SSL_CERT_FILE" | "SSL_CERT_DIR")
        || name.to_uppercase().ends_with("_PROXY")
}

/// Removes the deploy key of an application's follower, if it has one now.
pub(super) fn revoke_key(client: &Client, application: &str) -> Result<(), client::Error> {
    let name = DeployKey::name_for_follower(application);
    match client.remove_key(RemoveKeyRequest { name }) {
        Err(error) if !error.is(Code::NotFound) => Err(error),
        _ => Ok(()),
    }
}
