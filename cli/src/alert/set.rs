//! `minictl alert set`.

use std::process::Command;

use super::message::Format;
use super::store::{Document, ScopeArgs, Store};
use super::webhook::SecretUrl;
use crate::context::Context;
use crate::failure::{Failure, Outcome, print, warn};

const DEFAULT_AFTER_MS: i64 = 120_000;

/// Switch alerts on, or change the settings that are given
#[derive(Debug, clap::Args)]
#[command(
    arg_required_else_help = true,
    after_help = "\
Examples:
  minictl alert set --webhook https://ntfy.sh/my-secret-topic --format ntfy --name prod
  minictl alert set --webhook @slack-url.txt --format slack
  minictl alert set --after 5m --heartbeat https://hc-ping.com/my-check"
)]
pub(crate) struct Args {
    /// Send messages to this URL; @FILE reads it from a file
    #[arg(long, value_name = "URL")]
    webhook: Option<String>,
    /// Write messages in this format [default: json]
    #[arg(long, value_name = "FORMAT")]
    format: Option<Format>,
    /// Report a problem when it has lasted this long [default: 2m]
    #[arg(long, value_name = "DURATION", value_parser = spec::duration::milliseconds)]
    after: Option<u64>,
    /// Request this URL after each check, for a monitor that notices when that stops; @FILE reads
    /// it from a file, and '' removes it
    #[arg(long, value_name = "URL")]
    heartbeat: Option<String>,
    /// Begin messages with this name [default: cluster, or the name of the host]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    scope: ScopeArgs,
}

pub(crate) fn set(args: &Args, context: &Context) -> Outcome {
    let read =
        |option, value: Option<&str>| value.map(|url| SecretUrl::read(option, url)).transpose();
    let webhook = read("--webhook", args.webhook.as_deref())?;
    let heartbeat = read(
        "--heartbeat",
        args.heartbeat.as_deref().filter(|url| !url.is_empty()),
    )?;
    let store = args.scope.open(context)?;
    let (subject, name) = match store {
        Store::Cluster(_) => ("the cluster", "cluster".to_owned()),
        Store::Host { .. } => ("this host", engine::system::name()),
    };
    store.configure(|old| {
        if old.is_none() && webhook.is_none() {
            return Err(Failure::new("there is no webhook yet; add --webhook URL"));
        }
        let old = old.unwrap_or_else(|| Document {
            name: name.clone(),
            after_ms: DEFAULT_AFTER_MS,
            ..Document::default()
        });
        Ok(Document {
            name: args.name.clone().unwrap_or(old.name),
            webhook: webhook.clone().unwrap_or(old.webhook),
            format: args.format.unwrap_or(old.format),
            after_ms: args
                .after
                .map_or(old.after_ms, |ms| ms.try_into().unwrap_or(i64::MAX)),
            heartbeat: if args.heartbeat.is_some() {
                heartbeat.clone()
            } else {
                old.heartbeat
            },
            ..old
        })
    })?;
    print(&format!("Alerts of {subject} are on\n"))?;
    if matches!(store, Store::Host { .. }) && !has_timer(context)? {
        warn(
            "this host is only checked if mini-jobs.timer is active, or something else runs `minictl system jobs --run` every minute",
        );
    }
    Ok(0)
}

/// Whether the system's timer is known to check this data root.
fn has_timer(context: &Context) -> Result<bool, Failure> {
    let is_default = context.config()?.data_root == engine::Config::defaults()?.data_root;
    let answer = Command::new("systemctl")
        .args(["is-active", "mini-jobs.timer"])
        .output();
    Ok(is_default
        && !engine::rootless::is_rootless()
        && answer.is_ok_and(|answer| answer.status.success()))
}
