//! `minictl compose exec` and `minictl compose run` for a stack.

use api::v1::{ExecSpec, RunOptions};
use model::CommandLine;

use super::deployed::Stack;
use crate::arguments::compose::containers::{ExecArgs, ProcessArgs, RunArgs};
use crate::arguments::compose::project::ImageArgs;
use crate::commands::compose::source::ProjectSource;
use crate::commands::service::exec::{run_session, window};
use crate::failure::Outcome;
use crate::invocation::Invocation;

const AS_DEPLOYED: &str = "the command gets the settings with which its service is deployed";

pub(super) fn exec(
    args: ExecArgs,
    stack: &Stack,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let ExecArgs {
        mut process,
        index,
        privileged,
        mut service_and_command,
    } = args;
    stack.refuse(&[(process.detach, "--detach", "use `minictl compose run -d`")])?;
    source.fill_in(&mut process.env)?;
    let command = service_and_command.split_off(1);
    let first = stack.running(&service_and_command[0], index)?.remove(0);
    let spec = ExecSpec {
        privileged,
        ..describe(process, first.task.id, command)
    };
    run_session(&stack.client, spec, None, &invocation.caller)
}

pub(super) fn run(
    mut args: RunArgs,
    stack: &Stack,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    args.read_variables(source)?;
    let RunArgs {
        process,
        name,
        entrypoint,
        labels,
        volumes,
        cap_add,
        cap_drop,
        publish,
        service_ports,
        use_aliases,
        remove_orphans,
        images:
            ImageArgs {
                build,
                pull,
                no_build: _,
                quiet_pull: _,
                quiet_build: _,
            },
        mut service_and_command,
        // The task is always removed, starts no other services, and shows no progress.
        remove: _,
        no_deps: _,
        quiet: _,
        // They are part of `process` now.
        env_from_file: _,
        detach_keys,
    } = args;
    let service = stack.service(&service_and_command[0]).map_err(|failure| {
        if stack.view.is_none() && invocation.is_local() {
            failure.with_advice("for a project of this host, add --local")
        } else {
            failure
        }
    })?;
    stack.refuse(&[
        (name.is_some(), "--name", AS_DEPLOYED),
        (!labels.is_empty(), "--label", AS_DEPLOYED),
        (!volumes.is_empty(), "--volume", AS_DEPLOYED),
        (!cap_add.is_empty(), "--cap-add", AS_DEPLOYED),
        (!cap_drop.is_empty(), "--cap-drop", AS_DEPLOYED),
        (build, "--build", AS_DEPLOYED),
        (pull != "policy", "--pull", AS_DEPLOYED),
        (!publish.is_empty(), "--publish", "the command has no ports"),
        (service_ports, "--service-ports", "the command has no ports"),
        (use_aliases, "--use-aliases", "the command gets no requests"),
        (
            remove_orphans,
            "--remove-orphans",
            "use it with `minictl up`",
        ),
        (
            detach_keys != Default::default(),
            "--detach-keys",
            "start the command with --detach",
        ),
    ])?;

    let entrypoint = entrypoint.as_deref().map(spec::shell_words::split);
    let entrypoint = entrypoint.transpose().map_err(String::from)?;
    let options = RunOptions {
        entrypoint: entrypoint.map(|words| CommandLine { words }),
        detach: process.detach,
    };
    let command = service_and_command.split_off(1);
    let spec = describe(process, service.id.clone(), command);
    run_session(&stack.client, spec, Some(options), &invocation.caller)
}

/// Describes a command for the task or service with this ID.
fn describe(process: ProcessArgs, id: String, command: Vec<String>) -> ExecSpec {
    let tty = process.has_tty();
    let stdin = process.has_stdin();
    ExecSpec {
        task: id,
        command,
        tty,
        stdin,
        env: process.env,
        user: process.user.unwrap_or_default(),
        workdir: process.workdir.unwrap_or_default(),
        privileged: false,
        size: window().filter(|_| tty),
        debug_image: String::new(),
    }
}
