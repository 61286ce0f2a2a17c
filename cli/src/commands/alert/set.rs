//! `minictl alert set`.

use alerts::{SecretUrl, Settings, Store};
use console::warn;

use super::scope::host_store;
use crate::arguments::alert::{Format, SetArgs};
use crate::commands::system::timer::has_timer;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

pub(crate) fn set(args: &SetArgs, invocation: &Invocation) -> Outcome {
    let settings = Settings {
        name: args.name.clone(),
        webhook: match &args.webhook {
            Some(url) => Some(read_url("--webhook", url, invocation)?),
            None => None,
        },
        heartbeat: match args.heartbeat.as_deref() {
            Some("") => Some(None),
            Some(url) => Some(Some(read_url("--heartbeat", url, invocation)?)),
            None => None,
        },
        format: args.format.map(|format| match format {
            Format::Json => alerts::Format::Json,
            Format::Slack => alerts::Format::Slack,
            Format::Ntfy => alerts::Format::Ntfy,
        }),
        after_ms: args.after,
    };
    let store = args.scope.open(invocation)?;
    alerts::configure(&store, &settings, &engine::system::name())?;

    let subject = match store {
        Store::Cluster(_) => "the cluster",
        Store::Host(..) => "this host",
    };
    print(&format!("Alerts of {subject} are on\n"))?;
    if matches!(store, Store::Host(..)) && !has_timer(invocation)? {
        warn(
            "this host is only checked if mini-jobs.timer is active, or something else runs `minictl system jobs --run` every minute",
        );
    }
    Ok(0)
}

/// Gives a cluster without alerts the settings of this host, which keeps them for its projects.
/// Returns whether the host has any.
pub(crate) fn copy_to_cluster(invocation: &Invocation) -> Result<bool, Failure> {
    let Some(own) = host_store(&invocation.on_this_host())?.load()? else {
        return Ok(false);
    };
    let store = Store::Cluster(Box::new(invocation.client()?));
    alerts::inherit(&store, own, &engine::system::name())?;
    Ok(true)
}

/// Reads the value of an option: a URL, or `@` and the path of a file that has it.
fn read_url(option: &str, value: &str, invocation: &Invocation) -> Result<SecretUrl, Failure> {
    let text = match value.strip_prefix('@') {
        Some(path) => invocation
            .caller
            .files()
            .read_to_string(path.as_ref())
            .map_err(|error| format!("read {path}: {error}"))?,
        None => value.to_owned(),
    };
    SecretUrl::parse(&text)
        .ok_or_else(|| format!("{option} needs a URL that begins with https:// or http://").into())
}
