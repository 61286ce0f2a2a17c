//! `minictl stack history`.

use api::v1::StackView;
use jiff::Timestamp;
use model::{Deployment, DeploymentOutcome};
use serde_json::{Value, json};

use super::get;
use super::ls::State;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::output::age::{ago, moment_of};
use crate::output::format::{Columns, listing};

/// The columns of a history, also of a project's.
pub(crate) const COLUMNS: Columns = Columns {
    all: &[
        ("Deployment", "DEPLOYMENT"),
        ("CreatedAt", "DEPLOYED"),
        ("By", "BY"),
        ("Reason", "REASON"),
        ("Commit", "COMMIT"),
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
        "Commit",
        "Status",
        "Changes",
        "Images",
        "Error",
    ],
};

/// List the deployments of a stack
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: minictl stack history blog

The star marks the deployment that runs. There is none when a service has been changed since,
or when only some services were rolled back.

'minictl stack rollback --to NUMBER' returns to a deployment.")]
pub(crate) struct Args {
    /// Format the output: table, json, or a template such as '{{.Deployment}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
    /// Name of the stack
    #[arg(value_name = "STACK")]
    stack: String,
}

pub(crate) fn history(args: &Args, invocation: &Invocation) -> Outcome {
    let view = get(&invocation.client()?, &args.stack)?;
    show(&view, args.format.as_deref())
}

/// Prints the deployments of a stack.
pub(crate) fn show(view: &StackView, format: Option<&str>) -> Outcome {
    let plain = format.is_none();
    let rows: Vec<Value> = view
        .deployments
        .iter()
        .map(|deployment| row(deployment, view, plain))
        .collect();
    print(&listing(&rows, &COLUMNS, format)?)?;
    Ok(0)
}

/// Joins the changes of a deployment. A table for people has only those of the first services.
pub(crate) fn changes(lines: &[String], is_for_people: bool) -> String {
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

/// The status of a deployment, and its error.
fn status<'a>(deployment: &'a Deployment, view: &StackView) -> (&'a str, &'a str) {
    let newest = view.stack.as_ref().map(|stack| stack.deployment);
    let is_newest = newest == Some(deployment.number);
    let is_running = deployment.number == view.running;
    if let Some(parts) = deployment.error_parts() {
        return parts;
    }
    let status = match State::of(view) {
        _ if deployment.outcome() == DeploymentOutcome::Pending => "converging",
        State::Converged | State::RolledBack if is_running => "running",
        State::Converged if is_newest => "changed",
        state if is_newest || is_running => state.name(),
        _ => "replaced",
    };
    (status, "")
}

fn row(deployment: &Deployment, view: &StackView, plain: bool) -> Value {
    let current = deployment.number == view.running;
    let (status, error) = status(deployment, view);
    let number = if current && plain {
        format!("{} *", deployment.number)
    } else {
        deployment.number.to_string()
    };
    let created = Timestamp::from(deployment.meta.created_at);
    let images = deployment.spec.services.iter().map(|service| {
        let image = &service.task.container.image;
        image
            .split_once('@')
            .map_or(image.as_str(), |(name, _)| name)
    });
    let mut images: Vec<&str> = images.collect();
    images.sort_unstable();
    images.dedup();
    json!({
        "Deployment": number,
        "CreatedAt": ago(created, Timestamp::now()),
        "By": deployment.actor,
        "Reason": deployment.reason,
        "Commit": deployment.spec.commit,
        "Changes": changes(&deployment.changes, plain),
        "Services": deployment.spec.services.len(),
        "Status": status,
        "Images": images.join(","),
        "Error": error,
        "Current": current,
        "Time": moment_of(deployment.meta.created_at),
    })
}

#[cfg(test)]
mod tests {
    use model::{ServiceSpec, Stack, StackSpec};

    use super::*;

    #[test]
    fn the_running_deployment_is_marked() {
        let mut service = ServiceSpec::default();
        service.task.container.image = "blog:2@sha256:aa".to_owned();
        let deployment = Deployment {
            number: 3,
            spec: StackSpec {
                services: vec![service.clone(), service],
                ..StackSpec::default()
            },
            ..Deployment::default()
        };
        let view = |running: u64| StackView {
            running,
            ..StackView::default()
        };
        let shown = row(&deployment, &view(3), true);
        assert_eq!(shown["Deployment"], "3 *");
        assert_eq!(shown["Images"], "blog:2");
        assert_eq!(row(&deployment, &view(3), false)["Deployment"], "3");
        assert_eq!(row(&deployment, &view(4), true)["Deployment"], "3");
        for (field, _) in COLUMNS.all {
            assert!(shown.get(field).is_some(), "{field}");
        }
    }

    #[test]
    fn the_status_says_how_it_ended() {
        let check = |newest: u64, running: u64, of: (u64, &str), expected: (&str, &str)| {
            let deployment = Deployment {
                number: of.0,
                error: of.1.to_owned(),
                outcome: if of.1.is_empty() {
                    DeploymentOutcome::Succeeded
                } else {
                    DeploymentOutcome::RolledBack
                }
                .into(),
                ..Deployment::default()
            };
            let view = StackView {
                stack: Some(Stack {
                    deployment: newest,
                    ..Stack::default()
                }),
                converged: true,
                running,
                ..StackView::default()
            };
            assert_eq!(status(&deployment, &view), expected, "{deployment:?}");
        };
        let bad = "rolled back: shop_web: 1 of 1 tasks failed";
        let told = ("rolled back", "shop_web: 1 of 1 tasks failed");
        check(2, 1, (2, bad), told);
        check(2, 1, (1, ""), ("running", ""));
        check(3, 3, (3, ""), ("running", ""));
        check(3, 3, (2, bad), told);
        check(3, 3, (1, ""), ("replaced", ""));
        check(3, 0, (3, ""), ("changed", ""));
    }
}
