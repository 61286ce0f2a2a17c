//! `minictl stack ls`.

use api::stack_state::StackState;
use api::v1::{ListStacksRequest, StackView};
use console::order::natural;
use jiff::Timestamp;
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
    // The stack itself is also written when somebody only enters a task.
    let services = view.services.iter().flat_map(|view| &view.service);
    let updated = services.map(|service| service.meta.updated_at).max();
    let updated = Timestamp::from(updated.unwrap_or(stack.meta.updated_at));
    json!({
        "Name": stack.name,
        "Services": view.services.len(),
        "State": StackState::of(view).name(),
        "Deployment": stack.deployment,
        "UpdatedAt": ago(updated, Timestamp::now()),
        "ID": stack.id,
    })
}

#[cfg(test)]
mod tests {
    use api::v1::ServiceView;
    use model::{Rollout, RolloutState, Service, Stack};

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
            assert_eq!(StackState::of(&view).name(), expected);
            view.stack = Some(Stack {
                removing: true,
                ..Stack::default()
            });
            assert_eq!(StackState::of(&view).name(), "removing");
        };
        check(returned(2), "rolled back");
        check(returned(1), "degraded");
        check(ServiceView::default(), "converging");
    }
}
