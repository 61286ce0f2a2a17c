//! `minictl deployments`.

use std::thread::sleep;
use std::time::Duration;

use api::v1::{DeploymentSummary, GetBuildRequest, ListDeploymentsRequest};
use client::Client;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::name::{self, NameArgs};
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::age::{ago, moment_of};
use crate::output::format::{Columns, listing};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The longest error and the longest subject in a table, in characters.
const MAX_ERROR: usize = 120;
const MAX_SUBJECT: usize = 50;

const COLUMNS: Columns = Columns {
    all: &[
        ("Deployment", "DEPLOYMENT"),
        ("CreatedAt", "DEPLOYED"),
        ("By", "BY"),
        ("Reason", "REASON"),
        ("Commit", "COMMIT"),
        ("Subject", "SUBJECT"),
        ("Author", "AUTHOR"),
        ("Changes", "CHANGES"),
        ("Services", "SERVICES"),
        ("Status", "STATUS"),
        ("Images", "IMAGES"),
        ("Error", "ERROR"),
        ("Current", "CURRENT"),
        ("Time", "TIME"),
    ],
    shown: &[
        "Deployment",
        "CreatedAt",
        "By",
        "Reason",
        "Status",
        "Changes",
        "Images",
        "Error",
    ],
};

/// The columns for an application that follows a branch, whose commits say more than its images.
const WITH_COMMITS: Columns = Columns {
    all: COLUMNS.all,
    shown: &[
        "Deployment",
        "CreatedAt",
        "By",
        "Reason",
        "Commit",
        "Subject",
        "Author",
        "Status",
        "Changes",
        "Error",
    ],
};

/// List the deployments of an application, or show the build log of one
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl deployments
  minictl deployments -p shop --log
  minictl deployments -p shop --log=3f2a91c

The star marks the deployment that runs. There is none when a service has been changed since, or when only some services were rolled back.
A commit that is being built, or that has changed nothing, has no number.
'minictl rollback --to NUMBER' returns to a deployment, and 'minictl why --since 1d' also lists restarts and other changes.")]
pub(crate) struct Args {
    #[command(flatten)]
    name: NameArgs,
    /// Print the end of the build log of this commit or deployment (default: the newest), and
    /// follow it while it runs
    #[arg(long, value_name = "COMMIT|NUMBER", conflicts_with = "format")]
    log: Option<Option<String>>,
    /// Format the output: table, json, or a template such as '{{.Deployment}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
}

pub(crate) fn deployments(args: &Args, invocation: &Invocation) -> Outcome {
    let name = args.name.resolve(invocation)?;
    let client = name::client(&name, invocation)?;
    let all = list(&client, &name)?;
    if all.is_empty() {
        return Err(name::not_a_stack(&name));
    }

    if let Some(wanted) = &args.log {
        return follow_log(&client, build_of(&all, wanted.as_deref(), &name)?);
    }

    let is_for_people = args.format.is_none();
    let rows: Vec<Value> = all.iter().map(|one| row(one, is_for_people)).collect();
    let has_commits = all.iter().any(|one| !one.commit.is_empty());
    let columns = if has_commits { &WITH_COMMITS } else { &COLUMNS };
    print(&listing(&rows, columns, args.format.as_deref())?)?;
    Ok(0)
}

/// Returns the history of an application, the newest entry first.
pub(crate) fn list(client: &Client, name: &str) -> Result<Vec<DeploymentSummary>, Failure> {
    let stack = name.to_owned();
    Ok(client
        .list_deployments(ListDeploymentsRequest { stack })?
        .deployments)
}

/// Returns the ID of the newest build, or of that with the `wanted` commit or deployment.
fn build_of<'a>(
    all: &'a [DeploymentSummary],
    wanted: Option<&str>,
    name: &str,
) -> Result<&'a str, Failure> {
    let mut built = all.iter().filter(|one| !one.build_id.is_empty());
    let found = match wanted {
        None => built.next(),
        Some(wanted) => {
            let by_number = built
                .clone()
                .find(|one| one.number > 0 && one.number.to_string() == wanted);
            let commit = format!("{wanted:.7}");
            by_number
                .or_else(|| built.find(|one| commit.len() >= 4 && one.commit.starts_with(&commit)))
        }
    };

    found.map(|one| one.build_id.as_str()).ok_or_else(|| {
        Failure::new(format!(
            "{name} has no build log{}; only the last commits of a followed branch have one",
            wanted
                .map(|wanted| format!(" for {wanted}"))
                .unwrap_or_default()
        ))
    })
}

fn follow_log(client: &Client, id: &str) -> Outcome {
    let mut printed = String::new();
    loop {
        let build = client.get_build(GetBuildRequest { id: id.to_owned() })?;
        print(unseen(&printed, &build.log))?;
        if build.ended_at.is_some() {
            return Ok(0);
        }

        printed = build.log;
        sleep(POLL_INTERVAL);
    }
}

/// Returns the part of a `log` that follows what was `printed`. Both are only the end of the
/// output.
fn unseen<'a>(printed: &str, log: &'a str) -> &'a str {
    let starts = printed.char_indices().map(|(at, _)| at);
    let mut overlaps = starts.filter_map(|at| {
        log.strip_prefix(&printed[at..])
            .filter(|_| at + 1 < printed.len())
    });
    overlaps.next().unwrap_or(log)
}

/// Joins the changes of a deployment. A table for people has only those of the first services.
fn changes(lines: &[String], is_for_people: bool) -> String {
    const SHOWN: usize = 3;
    if is_for_people && lines.len() > SHOWN {
        format!(
            "{}; {} more",
            lines[..SHOWN].join("; "),
            lines.len() - SHOWN
        )
    } else {
        lines.join("; ")
    }
}

fn row(summary: &DeploymentSummary, is_for_people: bool) -> Value {
    let number = match summary.number {
        0 => "-".to_owned(),
        number if summary.is_current && is_for_people => format!("{number} *"),
        number => number.to_string(),
    };
    let shortened = |text: &str, limit: usize| {
        if is_for_people && text.chars().count() > limit {
            format!("{text:.0$}…", limit - 1)
        } else {
            text.to_owned()
        }
    };
    // The log of a build has all of its error.
    let error_limit = if summary.build_id.is_empty() {
        usize::MAX
    } else {
        MAX_ERROR
    };
    let created_at = spec::Timestamp::from_millis(summary.at_ms);

    json!({
        "Deployment": number,
        "CreatedAt": ago(created_at.into(), Timestamp::now()),
        "By": summary.actor,
        "Reason": summary.reason,
        "Commit": summary.commit,
        "Subject": shortened(&summary.subject, MAX_SUBJECT),
        "Author": summary.author,
        "Changes": changes(&summary.changes, is_for_people),
        "Services": summary.services,
        "Status": summary.status,
        "Images": summary.images.join(","),
        "Error": shortened(&summary.error, error_limit),
        "Current": summary.is_current,
        "Time": moment_of(created_at),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_running_deployment_is_marked() {
        let summary = DeploymentSummary {
            number: 3,
            is_current: true,
            ..DeploymentSummary::default()
        };

        let shown = row(&summary, true);
        assert_eq!(shown["Deployment"], "3 *");
        assert_eq!(row(&summary, false)["Deployment"], "3");
        for (field, _) in COLUMNS.all {
            assert!(shown.get(field).is_some(), "{field}");
        }
    }

    #[test]
    fn a_log_that_grows_is_printed_once() {
        assert_eq!(unseen("", "a\n"), "a\n");
        assert_eq!(unseen("a\n", "a\n"), "");
        assert_eq!(unseen("a\nb\n", "a\nb\nc\n"), "c\n");
        assert_eq!(unseen("a\nb\n", "b\nc\n"), "c\n");
        assert_eq!(unseen("a\n", "\nz\n"), "\nz\n");
    }
}
