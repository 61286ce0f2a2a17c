//! `minictl stack ls`.

use api::v1::{ListStacksRequest, ServiceView, StackView};
use console::order::natural;
use jiff::Timestamp;
use model::{Rollout, RolloutState};
use serde_json::{Value, json};

use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::maintenance_notes::note_services;
use crate::output::age::ago;
use crate::output::format::{Columns, listing};

const COLUMNS: Columns = Columns {
    all: &[
        ("Name", "NAME"),
        ("Services", "SERVICES"),
        ("State", "STATE"),
        ("Deployment", "DEPLOYMENT"),
        ("UpdatedAt", "DEPLOYED"),
        ("ID", "ID"),
    ],
    shown: &["Name", "Services", "State", "Deployment", "UpdatedAt"],
};

/// List stacks
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: minictl stack ls

'minictl stack services STACK' shows which services are not ready.")]
pub(crate) struct Args {
    /// Print only names
    #[arg(short, long)]
    quiet: bool,
    /// Format the output: table, json, or a template such as '{{.Name}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
}

pub(crate) fn list(args: &Args, invocation: &Invocation) -> Outcome {
    let reply = invocation.client()?.list_stacks(ListStacksRequest {})?;
    let mut rows: Vec<Value> = reply.stacks.iter().map(row).collect();
    rows.sort_by_cached_key(|row| natural(row["Name"].as_str().unwrap_or_default()));
    if args.quiet {
        for row in rows {
            print(&format!("{}\n", row["Name"].as_str().unwrap_or_default()))?;
        }
        return Ok(0);
    }
    print(&listing(&rows, &COLUMNS, args.format.as_deref())?)?;

    if args.format.is_none() {
        let services = reply.stacks.iter().flat_map(|stack| &stack.services);
        note_services(services.filter_map(|view| view.service.as_ref()));
    }
    Ok(0)
}

fn row(view: &StackView) -> Value {
    let stack = view.stack.clone().unwrap_or_default();
    let updated = Timestamp::from(stack.meta.updated_at);
    json!({
        "Name": stack.name,
        "Services": view.services.len(),
        "State": State::of(view).name(),
        "Deployment": stack.deployment,
        "UpdatedAt": ago(updated, Timestamp::now()),
        "ID": stack.id,
    })
}

/// How a stack is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Removing,
    Converged,
    /// Its newest deployment has failed, and all services run as before.
    RolledBack,
    Degraded,
    Converging,
}

impl State {
    pub(super) fn of(view: &StackView) -> State {
        let mut services = view.services.iter();
        if view.stack.as_ref().is_some_and(|stack| stack.removing) {
            State::Removing
        } else if view.converged && view.undone {
            State::RolledBack
        } else if view.converged {
            State::Converged
        } else if !view.failed {
            State::Converging
        } else if services.all(|service| service.converged || runs_as_before(service)) {
            State::RolledBack
        } else {
            State::Degraded
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            State::Removing => "removing",
            State::Converged => "converged",
            State::RolledBack => "rolled back",
            State::Degraded => "degraded",
            State::Converging => "converging",
        }
    }
}

/// Whether all that is wrong with a service is that its update was rolled back.
fn runs_as_before(view: &ServiceView) -> bool {
    let rollout = view
        .service
        .as_ref()
        .and_then(|service| service.rollout.as_ref());
    rollout.map(Rollout::state) == Some(RolloutState::RolledBack)
        && !view.failing
        && view.problems.is_empty()
        && view.running >= view.wanted
}

#[cfg(test)]
mod tests {
    use model::{Service, Stack};

    use super::*;

    #[test]
    fn rows_have_all_their_fields() {
        let row = row(&StackView::default());
        for (field, _) in COLUMNS.all {
            assert!(row.get(field).is_some(), "{field}");
        }
        assert_eq!(row["State"], "converging");
    }

    #[test]
    fn the_state_says_what_is_wrong() {
        let returned = |running: u64| ServiceView {
            service: Some(Service {
                rollout: Some(Rollout {
                    state: RolloutState::RolledBack.into(),
                    ..Rollout::default()
                }),
                ..Service::default()
            }),
            failed: true,
            running,
            wanted: 2,
            ..ServiceView::default()
        };
        let well = ServiceView {
            converged: true,
            ..ServiceView::default()
        };
        let check = |service: ServiceView, expected: &str| {
            let mut view = StackView {
                failed: service.failed,
                services: vec![well.clone(), service],
                ..StackView::default()
            };
            assert_eq!(State::of(&view).name(), expected);
            view.stack = Some(Stack {
                removing: true,
                ..Stack::default()
            });
            assert_eq!(State::of(&view).name(), "removing");
        };
        check(returned(2), "rolled back");
        check(returned(1), "degraded");
        check(ServiceView::default(), "converging");
    }
}
