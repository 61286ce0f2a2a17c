//! `minictl alert set`.

use std::process::Command;

use console::warn;
use sys::debug_log::Logged;

use super::store::{Document, Store};
use super::tracker::Tracker;
use super::webhook::SecretUrl;
use crate::arguments::alert::SetArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

const DEFAULT_AFTER_MS: u64 = 120_000;
/// The name of a cluster in its messages, unless it is given one.
const CLUSTER_NAME: &str = "cluster";

pub(crate) fn set(args: &SetArgs, invocation: &Invocation) -> Outcome {
    let read = |option, value: Option<&str>| {
        value
            .map(|url| SecretUrl::read(option, url, &invocation.caller))
            .transpose()
    };
    let webhook = read("--webhook", args.webhook.as_deref())?;
    let heartbeat = read(
        "--heartbeat",
        args.heartbeat.as_deref().filter(|url| !url.is_empty()),
    )?;
    let store = args.scope.open(invocation)?;
    let (subject, name) = match store {
        Store::Cluster(_) => ("the cluster", CLUSTER_NAME.to_owned()),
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
            after_ms: args.after.unwrap_or(old.after_ms),
            heartbeat: if args.heartbeat.is_some() {
                heartbeat.clone()
            } else {
                old.heartbeat
            },
            ..old
        })
    })?;
    print(&format!("Alerts of {subject} are on\n"))?;
    if matches!(store, Store::Host { .. }) && !has_timer(invocation)? {
        warn(
            "this host is only checked if mini-jobs.timer is active, or something else runs `minictl system jobs --run` every minute",
        );
    }
    Ok(0)
}

/// Gives a cluster without alerts the settings of this host, which keeps them for its projects.
/// Returns whether the host has any.
pub(crate) fn copy_to_cluster(invocation: &Invocation) -> Result<bool, Failure> {
    let Some(own) = Store::of_host(&invocation.on_this_host())?.load()? else {
        return Ok(false);
    };
    let is_named = own.name != engine::system::name();
    let new = Document {
        name: if is_named { &own.name } else { CLUSTER_NAME }.to_owned(),
        tracker: Tracker::default(),
        error: None,
        ..own
    };
    let store = Store::Cluster(Box::new(invocation.client()?));
    store.configure(|old| Ok(old.unwrap_or_else(|| new.clone())))?;
    Ok(true)
}

/// Whether the system's timer is known to check this data root.
fn has_timer(invocation: &Invocation) -> Result<bool, Failure> {
    let is_default = invocation.config()?.data_root == engine::Config::defaults()?.data_root;
    let answer = Command::new("systemctl")
        .args(["is-active", "mini-jobs.timer"])
        .logged()
        .output();
    Ok(is_default
        && !engine::rootless::is_rootless()
        && answer.is_ok_and(|answer| answer.status.success()))
}
