//! `minictl alert set`.

use alerts::{SecretUrl, Settings, Store};

use crate::arguments::alert::{Format, SetArgs};
use crate::commands::cluster::single;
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
        announces: args.deployments,
    };
    let store = Store::new(single::ensure(invocation)?);
    alerts::configure(&store, &settings)?;

    print("Alerts are on\n")?;
    if store
        .load()?
        .is_some_and(|stored| stored.heartbeat.is_none())
    {
        console::warn(
            "no alert is sent while the only server is down, or no manager leads; to hear of that, add --heartbeat URL",
        );
    }
    Ok(0)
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
