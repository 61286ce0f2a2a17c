//! The options that name the application of `deployments` and `rollback`.

use std::path::PathBuf;

use api::v1::host_reply::State;
use clap::builder::NonEmptyStringValueParser;
use client::Client;
use remote::compose_files;

use crate::failure::Failure;
use crate::invocation::Invocation;

#[derive(Debug, clap::Args)]
pub(crate) struct NameArgs {
    /// Use this application (default: that of the compose file in this directory)
    #[arg(short, long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    project_name: Option<String>,
    /// Use the application of this compose file
    #[arg(short, long = "file", value_name = "FILE")]
    files: Vec<PathBuf>,
    /// The same as -p
    #[arg(
        value_name = "APPLICATION",
        hide = true,
        conflicts_with = "project_name"
    )]
    stack: Option<String>,
}

impl NameArgs {
    /// Returns the name that was given, or else that in the compose files.
    pub(super) fn resolve(&self, invocation: &Invocation) -> Result<String, Failure> {
        if let Some(name) = self.project_name.as_ref().or(self.stack.as_ref()) {
            return Ok(name.clone());
        }

        let request = compose_files::request(&self.files, &[], None, &invocation.caller)?;
        if request.files.is_empty() && request.variable("COMPOSE_PROJECT_NAME").is_none() {
            return Err(Failure::new(NO_APPLICATION));
        }
        compose::project_name(&request).map_err(|error| Failure::of(&error))
    }
}

/// The error of a command that needs an application, outside the folder of one.
pub(crate) const NO_APPLICATION: &str =
    "there is no compose file here; name the application with -p (`minictl stack ls` lists them)";

/// Connects to the managers, to ask about the application with this name.
pub(super) fn client(name: &str, invocation: &Invocation) -> Result<Client, Failure> {
    // A host without a daemon or a cluster has only projects.
    if invocation.this_host.is_some() && invocation.is_local() {
        let has_cluster = invocation.own_socket().exists()
            && invocation.client()?.host_once()?.state() != State::Inactive;
        if !has_cluster {
            return Err(not_a_stack(name));
        }
    }
    invocation.client()
}

/// Returns the error for an application that has no deployments.
pub(super) fn not_a_stack(name: &str) -> Failure {
    Failure::new(format!(
        "this works only for a stack, and {name} is not one; see `minictl stack ls`. As root on a host where minid runs, `minictl up` makes a stack of a new application, and `minictl compose adopt` of a project"
    ))
}
