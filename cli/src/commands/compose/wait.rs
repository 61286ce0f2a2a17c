//! `minictl compose wait`.

use engine::{Container, Status};
use project::{DownOptions, Selection, is_active, labels};

use crate::arguments::compose::lifecycle::WaitArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(super) fn wait(args: &WaitArgs, project: &ProjectSource, invocation: &Invocation) -> Outcome {
    let opened = project.open(invocation)?;
    let runner = opened.runner();
    let mut containers = runner.containers()?;
    project.check(&args.services, &containers)?;
    containers.retain(|one| {
        let has_run = one.state.status == Status::Exited && !labels::is_one_off(one);
        (is_active(one) || has_run)
            && args
                .services
                .iter()
                .any(|name| name == labels::service(one))
    });
    for name in &args.services {
        if containers.iter().all(|one| labels::service(one) != name) {
            return Err(format!("service {name} has not been started").into());
        }
    }
    let wait = |container: &Container| -> Outcome {
        let code = opened.engine.containers().wait(container.id())?.exit_code;
        print(&format!("{} exited with code {code}\n", container.name()))?;
        Ok(code)
    };
    let mut highest = 0;
    for code in sys::parallel::in_parallel(&containers, wait) {
        highest = highest.max(code?);
    }
    if args.down_project {
        let all = Selection {
            orphans: true,
            ..Selection::default()
        };
        runner.down(&all, &DownOptions::default())?;
        runner.check_stop_hooks()?;
    }
    Ok(highest)
}
