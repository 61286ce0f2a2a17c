//! `minictl follow ls`.

use console::instant::age;
use follow::{Source, Store};
use model::following::Follower;
use orchestrator::following::AUTOMATIC_UPDATE;
use serde_json::json;

use crate::arguments::follow::LsArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::{Columns, listing};

const COLUMNS: Columns = Columns {
    all: &[
        ("Name", "NAME"),
        ("Source", "SOURCE"),
        ("Interval", "INTERVAL"),
        ("Commit", "COMMIT"),
        ("Status", "STATUS"),
        ("PublicKey", "PUBLIC KEY"),
    ],
    shown: &["Name", "Source", "Commit", "Status"],
};

pub(super) fn list(args: &LsArgs, invocation: &Invocation) -> Outcome {
    let store = Store::new(invocation.client()?);

    let mut rows = Vec::new();
    for (name, follower) in store.load()?.followers {
        let commit = follower.attempt.as_ref().map_or("-", |last| &last.version);
        rows.push(json!({
            "Name": name,
            "Source": Source::of(&follower.spec).to_string(),
            "Interval": spec::duration::rough(follower.spec.interval()),
            "Commit": format!("{commit:.7}"),
            "Status": status(&store, &name, &follower)?,
            "PublicKey": follower.public_key,
        }));
    }

    print(&listing(&rows, &COLUMNS, args.format.as_deref())?)?;
    Ok(0)
}

/// Says what has become of the last commit of a follower.
pub(super) fn status(store: &Store, name: &str, follower: &Follower) -> Result<String, Failure> {
    if follower.paused {
        return Ok("paused".to_owned());
    }
    if let Some(outage) = &follower.outage {
        let time = age(outage.since);
        return Ok(format!(
            "can't read the repository for {time}: {}",
            outage.error
        ));
    }
    let Some(attempt) = &follower.attempt else {
        return Ok("not checked yet".to_owned());
    };
    let Some(ended_at) = attempt.ended_at else {
        return Ok("deploying".to_owned());
    };
    if let Some(error) = &attempt.error {
        return Ok(format!("failed {} ago: {error}", age(ended_at)));
    }

    let history = store
        .client()
        .find_stack(name)?
        .unwrap_or_default()
        .deployments;
    Ok(match history.first() {
        None => "removed by hand, until the next commit".to_owned(),
        // A commit that changes no service has no deployment of its own.
        Some(newest) if newest.meta.created_at <= ended_at || newest.reason == AUTOMATIC_UPDATE => {
            format!("deployed {} ago", age(ended_at))
        }
        Some(newest) if newest.rollback_to.is_some() => {
            "rolled back by hand, until the next commit".to_owned()
        }
        Some(_) => "replaced by hand, until the next commit".to_owned(),
    })
}
