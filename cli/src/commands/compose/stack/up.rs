//! `minictl up` for a stack.

use std::time::Duration;

use compose::{Project, Request};
use console::print_stderr;
use jiff::Timestamp;
use model::{ServiceSpec, StackSpec, StartMode};

use super::deployed::Stack;
use crate::arguments::compose::lifecycle::{CreateArgs, CreateOptions, UpArgs};
use crate::arguments::compose::project::{ImageArgs, Progress, Settings};
use crate::arguments::container::information::LogArgs;
use crate::commands::compose::source::{ProjectSource, outline};
use crate::commands::compose::up::time_limit;
use crate::commands::service::scale;
use crate::commands::stack::build_or_pull::Builds;
use crate::commands::stack::source::{DeployOptions, Selection};
use crate::commands::stack::up::{WaitArgs, deploy_and_wait, deploy_quietly, show_plan};
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;
use crate::registry::{RegistryArgs, Resolve};

const FOR_A_JOB: &str =
    "use `minictl up -d`, and then `minictl compose run` or `minictl compose wait`";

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
        monitor,
        with_registry_auth,
        create,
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
        (
            renew_anon_volumes,
            "--renew-anon-volumes",
            "run `minictl compose rm --stop --volumes` first",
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
    ])?;

    let request = UpRequest {
        create,
        services: &services,
        no_deps,
        always_recreate_deps,
        with_registry_auth,
    };
    let mut spec = request.spec(stack, source, invocation)?;
    spec.stop_timeout_ms = timeout.milliseconds();
    spec.monitor_ms = monitor.map(spec::duration::whole_millis);
    if no_start {
        spec.set_start(StartMode::Nothing);
    }
    for name in attach.iter().chain(&no_attach) {
        position(stack, &spec, name)?;
    }

    let is_attached = !(detach || wait || no_start || source.args.dry_run);
    let mut hidden = no_attach;
    if is_attached {
        let files = outline(source.request(&services)?)?.services.into_iter();
        let detached = files.filter(|one| one.host.is_detached && !attach.contains(&one.name));
        hidden.extend(detached.map(|one| one.name));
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
    let code = deploy(spec, time_limit(wait_timeout), stack, source, invocation)?;
    if code != 0 || !is_attached {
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
        (shown.is_empty() || is_in(&shown)) && !is_in(&hidden)
    })
}

pub(super) fn create(
    args: CreateArgs,
    stack: &Stack,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let CreateArgs { create, services } = args;
    let request = UpRequest {
        create,
        services: &services,
        no_deps: false,
        always_recreate_deps: false,
        with_registry_auth: false,
    };

    let mut spec = request.spec(stack, source, invocation)?;
    spec.set_start(StartMode::Nothing);
    deploy(spec, None, stack, source, invocation)
}

/// Deploys a service for `compose run` without starting it, and the missing ones that it depends
/// on. Other services stay as they are.
pub(super) fn create_for_run(
    name: &String,
    no_deps: bool,
    stack: &Stack,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let is_new = stack.service(name).is_err();
    let request = UpRequest {
        create: CreateOptions {
            no_recreate: is_new,
            ..CreateOptions::default()
        },
        services: std::slice::from_ref(name),
        no_deps: no_deps || !is_new,
        always_recreate_deps: false,
        with_registry_auth: false,
    };

    let mut spec = request.spec(stack, source, invocation)?;
    spec.prune = false;
    spec.set_start(StartMode::Nothing);
    deploy_quietly(&stack.client, spec)
}

/// The options of `up` and `create` that decide what is deployed.
struct UpRequest<'a> {
    create: CreateOptions,
    services: &'a [String],
    no_deps: bool,
    always_recreate_deps: bool,
    with_registry_auth: bool,
}

impl UpRequest<'_> {
    /// Loads the files, and provides the images.
    fn spec(
        self,
        stack: &Stack,
        source: &ProjectSource,
        invocation: &Invocation,
    ) -> Result<StackSpec, Failure> {
        let CreateOptions {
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
        } = self.create;
        stack.refuse(&[(pull == "never", "--pull never", "set `pull_policy`")])?;

        let options = DeployOptions {
            prune: remove_orphans || source.removes_orphans()?,
            resolve_image: match pull.as_str() {
                "missing" | "if_not_present" => Some(Resolve::Changed),
                "always" => Some(Resolve::Always),
                _ => None,
            },
            registry: RegistryArgs {
                with_registry_auth: self.with_registry_auth,
            },
            allow_dip: false,
        };
        let request = Request {
            stack: stack.name.clone(),
            ..source.request(self.services)?
        };
        if !stack.has_cluster {
            super::first::create_cluster(&request, invocation)?;
        }
        if options.prune {
            check_prune(stack, &outline(request.clone())?)?;
        }

        let selection = Selection {
            services: self.services,
            no_deps: self.no_deps,
            builds: match pull.as_str() {
                _ if no_build => Builds::Never,
                _ if build => Builds::Always,
                "build" => Builds::Always,
                "always" => Builds::IfNotPulled,
                _ => Builds::AsNeeded,
            },
            sends_adopted: force_recreate,
            uses_folders: true,
        };
        let is_plan = source.args.dry_run;
        let mut spec = options.spec(&request, selection, &stack.client, is_plan, invocation)?;
        spec.keeps_existing = no_recreate;
        for (name, number) in &scale {
            let index = position(stack, &spec, name)?;
            scale::set(&mut spec.services[index], *number)?;
        }

        force(stack, &mut spec, |service| {
            let name = stack.short_name(&service.name);
            match self.services {
                // A job runs again only if it is named, or needed by a service that is.
                [] => force_recreate && !service.is_job(),
                named if named.iter().any(|one| one == name) => force_recreate,
                _ => self.always_recreate_deps,
            }
        });
        Ok(spec)
    }
}

/// Deploys a stack and waits for the result, or with `--dry-run` shows the plan.
fn deploy(
    spec: StackSpec,
    wait_timeout: Option<Duration>,
    stack: &Stack,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    if source.args.dry_run {
        // As for a project, changes are no failure.
        return show_plan(&stack.client, spec).map(|_| 0);
    }
    let waiting = WaitArgs {
        detach: false,
        wait_timeout,
        quiet: Settings::current().progress == Progress::Quiet,
    };
    deploy_and_wait(&stack.client, spec, waiting, invocation)
}

/// Does what `up --detach` does without further options, except that stopped services stay so.
pub(super) fn up_with_defaults(
    stack: &Stack,
    source: &ProjectSource,
    invocation: &Invocation,
) -> Outcome {
    let request = UpRequest {
        create: CreateOptions::default(),
        services: &[],
        no_deps: false,
        always_recreate_deps: false,
        with_registry_auth: false,
    };

    let mut spec = request.spec(stack, source, invocation)?;
    spec.set_start(StartMode::Changed);
    deploy(spec, None, stack, source, invocation)
}

/// Refuses `--remove-orphans` where it would do something else than for a project.
pub(super) fn check_prune(stack: &Stack, files: &Project) -> Result<(), Failure> {
    let mut deployed = stack
        .deployed()
        .map(|known| stack.short_name(&known.spec.name));
    match deployed.find(|name| files.disabled.iter().any(|other| other == name)) {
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

/// Makes a deployment replace the tasks of some services, even if they have not changed.
fn force(stack: &Stack, spec: &mut StackSpec, is_forced: impl Fn(&ServiceSpec) -> bool) {
    for service in spec.services.iter_mut().filter(|one| is_forced(one)) {
        if let Some(known) = stack
            .deployed()
            .find(|known| known.spec.name == service.name)
        {
            service.task.force = known.spec.task.force + 1;
        }
    }
}
