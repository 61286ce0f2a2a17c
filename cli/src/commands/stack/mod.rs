//! Stacks, services that are deployed together: one file per verb.

#[cfg(target_os = "linux")]
pub(crate) mod build;
pub(crate) mod build_or_pull;
mod config;
mod deploy;
pub(crate) mod deployments;
pub(crate) mod down;
mod failure_log;
pub(crate) mod files;

mod host_objects;
mod ls;
pub(crate) mod name;
#[cfg(target_os = "linux")]
pub(crate) mod own_images;
pub(crate) mod plan;
mod ps;
mod requests;
pub(crate) mod rollback;
mod services;
pub(crate) mod source;
pub(crate) mod up;

use api::v1::{GetStackRequest, StackView};
use clap::Subcommand;
use client::Client;

use crate::arguments::reach::Reach;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

/// Manage stacks
#[derive(Debug, Subcommand)]
pub(crate) enum StackCommand {
    Up(up::Args),
    Deploy(deploy::Args),

    #[command(visible_alias = "list")]
    Ls(ls::Args),
    Ps(ps::Args),
    Services(services::Args),
    Config(config::Args),

    #[command(visible_aliases = ["rm", "remove"])]
    Down(down::Args),
}

impl StackCommand {
    /// Declares where the verb runs, and which files it names.
    pub(crate) fn reach(&self) -> Reach {
        match self {
            Self::Up(args) => args.reach(),
            Self::Deploy(args) => args.up.reach(),

            Self::Config(_) => Reach::no_host(),
            Self::Ls(_) | Self::Ps(_) | Self::Services(_) | Self::Down(_) => Reach::cluster(),
        }
    }
}

pub(crate) fn perform(command: StackCommand, invocation: &Invocation) -> Outcome {
    match command {
        StackCommand::Up(args) => up::up(&args, invocation),
        StackCommand::Deploy(args) => deploy::deploy(args, invocation),
        StackCommand::Ls(args) => ls::list(&args, invocation),
        StackCommand::Ps(args) => ps::list(&args, invocation),
        StackCommand::Services(args) => services::list(&args, invocation),
        StackCommand::Config(args) => config::config(&args, invocation),
        StackCommand::Down(args) => down::down(&args, invocation),
    }
}

/// A stack, its services and its deployments.
fn get(client: &Client, name: &str) -> Result<StackView, Failure> {
    let request = GetStackRequest {
        stack: name.to_owned(),
    };
    Ok(client.get_stack(request)?)
}
