//! Checks a branch on this host, and deploys a new commit in a process of its own.
//!
//! That process has nothing but a deploy key, which lasts for this one deployment.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use api::v1::RemoveKeyRequest;
use client::Client;
use follow::branch::{self, Commit};
use follow::{Ended, Error, Store, Workspace};
use model::DeployKey;
use nix::sys::stat::{Mode, umask};
use serde::{Deserialize, Serialize};
use tonic::Code;

use crate::commands::key::create::issue;
use crate::failure::Failure;
use crate::invocation::Invocation;

/// It outlasts the longest deployment, and expires even if nobody is left to revoke it.
const KEY_LIFE: Duration = Duration::from_hours(2);

/// What the process that deploys a commit reads from its standard input.
#[derive(Serialize, Deserialize)]
pub(crate) struct Job {
    /// The quotas of its deploy key.
    pub(crate) quotas: BTreeMap<String, u64>,
    /// The short ID of the commit.
    pub(crate) commit: String,
    /// The directory with its files.
    pub(crate) tree: PathBuf,
    /// The directory of the compose files in there.
    pub(crate) directory: String,
    /// The file with the follower's private key.
    pub(crate) key_file: Option<PathBuf>,
    /// The name of the application.
    pub(crate) name: String,
    /// Whether that name overrides one in the files.
    pub(crate) is_named: bool,
    pub(crate) files: Vec<String>,
    pub(crate) env_files: Vec<String>,
}

/// Checks the branch of an application.
pub(crate) fn check(store: &Store, name: &str, invocation: &Invocation) -> Result<(), Failure> {
    // The files of a commit are the same whoever has started the check.
    umask(Mode::S_IWGRP | Mode::S_IWOTH);
    // When memory runs out, `git` must not be spared like the daemon.
    engine::reset_oom_score();
    let config = invocation.config()?;

    let deploy = |commit: &Commit<'_>| {
        let mut command = Command::new(&config.minictl);
        command
            .args(options(invocation))
            .args(["internal", "deploy-commit"]);

        deploy_stack(command, name, commit, store.client())
    };
    Ok(branch::check(
        store,
        name,
        &Workspace::of(&config, name),
        &deploy,
    )?)
}

/// Returns the options for the same roots. Which daemon is meant is left to the environment.
fn options(invocation: &Invocation) -> Vec<OsString> {
    let mut options = invocation.root_options();
    for registry in &invocation.global.insecure_registries {
        options.extend(["--insecure-registry".into(), registry.into()]);
    }
    options
}

fn deploy_stack(
    mut command: Command,
    name: &str,
    commit: &Commit<'_>,
    client: &Client,
) -> Result<Option<Ended>, Error> {
    // An interrupted deployment has left its key.
    revoke_key(client, name)?;
    let key = DeployKey {
        name: DeployKey::name_for_follower(name),
        stack: name.to_owned(),
        allowances: commit.spec.allowances.clone(),
        quotas: commit.spec.quotas.clone(),
        ..DeployKey::default()
    };
    let mut credential = match issue(client, key, KEY_LIFE) {
        Ok((credential, _)) => credential,
        Err(failure) => {
            return Ok(Some(Ended {
                log: format!("{failure}\n"),
                error: Some(failure.into_message()),
            }));
        }
    };

    // This manager has the layers of the build already.
    let own = client.host()?.advertise_address;
    credential.managers.sort_by_key(|address| *address != own);

    command.env_clear().env("MINI_KEY", credential.encode());
    command.envs(std::env::vars_os().filter(|(name, _)| is_shared(&name.to_string_lossy())));
    command.env("HOME", "/nonexistent");
    let ended = run(command, name, commit)?;

    revoke_key(client, name)?;
    Ok(ended)
}

/// Whether the deployment of a stack gets a variable of the daemon. Others may hold credentials.
fn is_shared(name: &str) -> bool {
    let is_own =
        name.starts_with("MINI_") && !matches!(name, "MINI_HOST" | "MINI_CONTEXT" | "MINI_KEY");
    is_own
        || matches!(name, "PATH" | "SSL_CERT_FILE" | "SSL_CERT_DIR")
        || name.to_uppercase().ends_with("_PROXY")
}

fn run(command: Command, name: &str, commit: &Commit<'_>) -> Result<Option<Ended>, Error> {
    let job = Job {
        quotas: commit.spec.quotas.clone(),
        commit: format!("{:.7}", commit.id),
        tree: commit.tree.clone(),
        directory: commit.spec.directory.clone(),
        key_file: commit.key_file.clone(),
        name: name.to_owned(),
        is_named: commit.spec.is_named,
        files: commit.spec.files.clone(),
        env_files: commit.spec.env_files.clone(),
    };

    let input = serde_json::to_vec(&job).map_err(io::Error::from)?;
    let gives_way = |silence| commit.gives_way(silence);
    Ok(follow::run_logged(command, &input, &gives_way)?)
}

/// Removes the deploy key of an application's follower, if it has one now.
pub(super) fn revoke_key(client: &Client, application: &str) -> Result<(), client::Error> {
    let name = DeployKey::name_for_follower(application);
    match client.remove_key(RemoveKeyRequest { name }) {
        Err(error) if !error.is(Code::NotFound) => Err(error),
        _ => Ok(()),
    }
}

/// Makes this process end with the daemon that has started it, which keeps its standard input open.
/// Otherwise the check of a leader that was killed would go on beside that of the next one.
pub(crate) fn end_with_daemon() {
    std::thread::spawn(|| {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        std::process::exit(1);
    });
}
