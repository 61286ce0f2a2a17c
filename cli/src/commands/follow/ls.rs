//! `minictl follow ls`.

use std::time::SystemTime;

use console::instant::age;
use follow::{Source, Store};
use model::following::{Follower, TAGS};
use orchestrator::following::{AUTOMATIC_UPDATE, Work, due_work};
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
        ("Subject", "SUBJECT"),
        ("Status", "STATUS"),
        ("PublicKey", "PUBLIC KEY"),
    ],
    shown: &["Name", "Source", "Commit", "Status"],
};

pub(super) fn list(args: &LsArgs, invocation: &Invocation) -> Outcome {
    let store = Store::new(invocation.client()?);

    let following = store.load()?;

    let mut rows = Vec::new();
    for (name, follower) in following.followers {
        let is_meant = |wanted: &String| *wanted == name || follower.is_preview_of(wanted);
        if !args.project_name.as_ref().is_none_or(is_meant) {
            continue;
        }

        let repository = following.repositories.get(&follower.spec.repository);
        let commit = follower.attempt.as_ref().map_or("-", |last| &last.version);
        rows.push(json!({
            "Name": name,
            "Source": Source::of(&follower.spec).to_string(),
            "Interval": spec::duration::rough(follower.spec.interval()),
            "Commit": format!("{commit:.7}"),
            "Status": status(&store, &name, &follower)?,
            "Subject": follower.attempt.as_ref().map_or("", |last| &last.subject),
            "PublicKey": repository.map_or("", |repository| &repository.public_key),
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
    if follower.makes_previews() {
        let first = follower.omitted.first();
        return Ok(first.map_or("makes previews".to_owned(), |why| format!("preview {why}")));
    }

    match due_work(follower, SystemTime::now().into()) {
        Some(Work::Remove) => return Ok("being removed with its branch".to_owned()),
        Some(Work::Ordered(_) | Work::NewHead) if !follower.is_deploying() => return queued(store),
        _ => {}
    }
    let Some(attempt) = &follower.attempt else {
        return Ok("not checked yet".to_owned());
    };
    let Some(ended_at) = attempt.ended_at else {
        return Ok("deploying".to_owned());
    };
    if let Some(error) = &attempt.error {
        let again = attempt.retry_at.map_or("", |_| ", and will be tried again");
        return Ok(format!("failed {} ago{again}: {error}", age(ended_at)));
    }

    let history = store
        .client()
        .find_stack(name)?
        .unwrap_or_default()
        .deployments;
    Ok(match history.first() {
        None => "removed by hand, until a commit changes it".to_owned(),
        // A commit that changes no service has no deployment of its own.
        Some(newest) if newest.meta.created_at <= ended_at || newest.reason == AUTOMATIC_UPDATE => {
            let mut status = format!("deployed {} ago", age(ended_at));
            let head = follower.handled.as_ref();
            if attempt.is_chosen {
                status += ", chosen by hand until a commit changes it";
            } else if let Some(tag) = head.and_then(|head| head.reference.strip_prefix(TAGS)) {
                status += &format!(" as {tag}");
            }
            if let Some(host) = follower
                .preview
                .as_ref()
                .and_then(|preview| preview.host.as_ref())
            {
                status += &format!(" as {host}");
            }
            status
        }
        Some(newest) if newest.rollback_to.is_some() => {
            "rolled back by hand, until a commit changes it".to_owned()
        }
        Some(_) => "replaced by hand, until a commit changes it".to_owned(),
    })
}

/// Commits are built one at a time, so this names those that are being deployed.
fn queued(store: &Store) -> Result<String, Failure> {
    let mut followers = store.load()?.followers;
    followers.retain(|_, follower| follower.is_deploying());

    let names = Vec::from_iter(followers.into_keys());
    Ok(if names.is_empty() {
        "queued".to_owned()
    } else {
        format!("queued behind {}", names.join(", "))
    })
}
