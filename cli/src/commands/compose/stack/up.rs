//! `minictl up` for a stack.

use compose::{Project, Request, Service};
use console::print_stderr;
use jiff::Timestamp;
use model::{ServiceSpec, StackSpec};
use remote::StackFiles;

use super::deployed::Stack;
use crate::arguments::compose::lifecycle::{CreateOptions, UpArgs};
use crate::arguments::compose::project::{ImageArgs, Progress, Settings};
use crate::arguments::container::information::LogArgs;
use crate::commands::compose::source::{ProjectSource, outline};
use crate::commands::compose::up::time_limit;
use crate::commands::service::scale;
use crate::commands::stack::source::{DeployOptions, Selection};
use crate::commands::stack::up::{WaitArgs, deploy_and_wait, show_plan};
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;
use crate::registry::{RegistryArgs, Resolve};

const ONLY_CHANGES: &str = "name the services to deploy; only those that have changed are replaced";
const FOR_A_JOB: &str = "use `minictl up -d` and `minictl compose run`";

pub(super) fn up(
    args: UpArgs,
    stack: &Stack,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let UpArgs {
        detach,
        wait,
        wait_timeout,
        with_registry_auth,
        create:
            CreateOptions {
                images:
                    ImageArgs {
                        build,
                        // Its nodes pull without showing progress.
                        quiet_build: _,
                        quiet_pull: _,
                        no_build,
                        pull,
                    },
                force_recreate,
                no_recreate,
                remove_orphans,
                scale,
                // It allows nothing for a project either.
                yes: _,
            },
        no_deps,
        no_start,
        renew_anon_volumes,
        always_recreate_deps,
        abort_on_container_exit,
        abort_on_container_failure,
        exit_code_from,
        watch,
        attach_dependencies,
        attach,
        no_attach,
        _menu: _,
        timestamps,
        style,
        timeout,
        services,
    } = args;
    stack.refuse(&[
        (no_recreate, "--no-recreate", ONLY_CHANGES),
        (always_recreate_deps, "--always-recreate-deps", ONLY_CHANGES),
        (no_start, "--no-start", "use --dry-run"),
        (no_build, "--no-build", "give the service an `image`"),
        (pull == "never", "--pull never", "set `pull_policy`"),
        (
            renew_anon_volumes,
            "--renew-anon-volumes",
            "use `minictl volume rm`",
        ),
        (
            abort_on_container_exit,
            "--abort-on-container-exit",
            FOR_A_JOB,
        ),
        (
            abort_on_container_failure,
            "--abort-on-container-failure",
            FOR_A_JOB,
        ),
        (exit_code_from.is_some(), "--exit-code-from", FOR_A_JOB),
        (watch, "--watch", "run `minictl up -d` after a change"),
        (
            timeout.seconds.is_some(),
            "--timeout",
            "set `stop_grace_period`",
        ),
    ])?;

    let options = DeployOptions {
        prune: remove_orphans || source.removes_orphans()?,
        resolve_image: match pull.as_str() {
            "missing" | "if_not_present" => Some(Resolve::Changed),
            "always" => Some(Resolve::Always),
            _ => None,
        },
        registry: RegistryArgs { with_registry_auth },
        allow_dip: false,
    };
    let request = Request {
        stack: stack.name.clone(),
        ..source.request(&services)?
    };
    if build || options.prune {
        check_files(stack, &outline(request.clone())?, build, options.prune)?;
    }
    let is_plan = source.args.dry_run;
    let selection = Selection {
        services: &services,
        no_deps,
        sends_adopted: force_recreate,
        uses_folders: true,
    };
    let mut spec = options.spec(&request, selection, &stack.client, is_plan, invocation)?;
    for name in attach.iter().chain(&no_attach) {
        position(stack, &spec, name)?;
    }
    for (name, number) in &scale {
        let index = position(stack, &spec, name)?;
        scale::set(&mut spec.services[index], *number)?;
    }
    if force_recreate {
        force(stack, &mut spec, &services);
    }
    if is_plan {
        // As for a project, changes are no failure.
        return show_plan(&stack.client, spec).map(|_| 0);
    }

    let shown = if !attach.is_empty() {
        attach
    } else if attach_dependencies {
        spec.services
            .iter()
            .map(|service| stack.short_name(&service.name).to_owned())
            .collect()
    } else {
        services
    };
    let began = Timestamp::now();
    let waiting = WaitArgs {
        detach: false,
        wait_timeout: time_limit(wait_timeout),
        quiet: Settings::current().progress == Progress::Quiet,
    };
    let code = deploy_and_wait(&stack.client, spec, waiting, invocation)?;
    if code != 0 || detach || wait {
        return Ok(code);
    }
    print_stderr("Showing the logs; Ctrl-C leaves the stack running\n");
    let log = LogArgs {
        follow: true,
        tail: "all".to_owned(),
        since: Some(began.to_string()),
        until: None,
        timestamps,
    };
    super::logs::show(stack, log, style, |service, _| {
        let is_in = |names: &[String]| names.iter().any(|name| name == service);
        (shown.is_empty() || is_in(&shown)) && !is_in(&no_attach)
    })
}

/// Does what `up --detach --wait --build` does, for the commit of a followed branch. A sandbox has
/// loaded its files.
pub(crate) fn up_from_commit(files: &StackFiles, invocation: &Invocation) -> Outcome {
    let name = files.stack.name.clone();
    let client = invocation.client()?;
    let view = client.find_stack(&name)?;
    let stack = Stack::new(client, name, view);

    let mut services = files.sources.services.iter();
    if let Some(service) = services.find(|service| service.host.is_built_elsewhere) {
        return Err(Failure::new(format!(
            "service {} has `build` and `image`, so the stack would pull it, and a commit would change nothing; take `image` out",
            service.name
        )));
    }
    check_files(&stack, &files.sources, false, files.stack.prune)?;

    let options = DeployOptions {
        prune: files.stack.prune,
        resolve_image: None,
        registry: RegistryArgs {
            with_registry_auth: false,
        },
        allow_dip: false,
    };
    let spec = options.complete(
        files,
        Selection::default(),
        &stack.client,
        false,
        invocation,
    )?;

    let waiting = WaitArgs {
        detach: false,
        wait_timeout: None,
        quiet: false,
    };
    deploy_and_wait(&stack.client, spec, waiting, invocation)
}

/// Refuses `--build` and `--remove-orphans` where they would do something else than for a project.
pub(super) fn check_files(
    stack: &Stack,
    files: &Project,
    build: bool,
    prune: bool,
) -> Result<(), Failure> {
    let is_pulled = |service: &&Service| {
        let source = service.host.build.as_ref();
        source.is_some_and(|source| !source.is_only_source)
    };
    if let Some(service) = files.services.iter().find(is_pulled).filter(|_| build) {
        let what = format!("--build of service {}, which has an `image`,", service.name);
        let instead = "take `image` out, or run `minictl compose build --push` first";
        return Err(stack.unsupported(&what, instead));
    }
    let mut deployed = stack
        .deployed()
        .map(|known| stack.short_name(&known.spec.name));
    match deployed.find(|name| prune && files.disabled.iter().any(|other| other == name)) {
        Some(name) => Err(Failure::new(format!(
            "--remove-orphans would remove service {name}, whose profile is not enabled; add --profile, or remove it with `minictl stack up --prune`"
        ))),
        None => Ok(()),
    }
}

/// Finds a service in a specification by its name in the files.
fn position(stack: &Stack, spec: &StackSpec, name: &str) -> Result<usize, Failure> {
    let mut services = spec.services.iter();
    let found = services.position(|service| stack.short_name(&service.name) == name);
    found.ok_or_else(|| Failure::new(format!("no such service: {name}")))
}

/// Makes a deployment replace the tasks of the `named` services, or else of all but the jobs.
fn force(stack: &Stack, spec: &mut StackSpec, named: &[String]) {
    let is_forced = |service: &&mut ServiceSpec| match named {
        [] => !service.is_job(),
        _ => named
            .iter()
            .any(|name| name == stack.short_name(&service.name)),
    };
    for service in spec.services.iter_mut().filter(is_forced) {
        if let Some(known) = stack
            .deployed()
            .find(|known| known.spec.name == service.name)
        {
            service.task.force = known.spec.task.force + 1;
        }
    }
}
