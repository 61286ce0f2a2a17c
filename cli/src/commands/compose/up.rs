//! `minictl up`, also `minictl compose up`.

use std::os::fd::AsFd;
use std::panic::resume_unwind;
use std::sync::OnceLock;
use std::thread::{self, Scope, ScopedJoinHandle};
use std::time::Duration;
use std::{io, process};

use compose::{Project, Service};
use console::{print_error, print_stderr, warn};
use engine::{Container, Engine, Volume};
use jiff::Timestamp;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use project::{Event, Recreate, Runner, UpOptions, is_active, labels};
use remote::Caller;
use sys::signals::Signals;

use super::follow::{Followers, Output};
use super::source::{report, report_all};
use super::watch::Watcher;
use crate::arguments::compose::lifecycle::{CreateOptions, UpArgs};
use crate::commands::compose::source::ProjectSource;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

impl CreateOptions {
    /// Warns of volumes whose settings have changed, and refuses `--yes`, which would be the
    /// consent to lose their data.
    pub(super) fn check_volumes(
        &self,
        engine: &Engine,
        project: &Project,
        services: &[&Service],
    ) -> Result<(), Failure> {
        for wanted in project.volumes_of(services).filter(|one| !one.external) {
            let name = &wanted.name;
            let spec = &wanted.spec;
            let differs = |old: &Volume| {
                let mut labels = spec.labels.iter();
                old.options != spec.options
                    || labels.any(|(key, value)| old.labels.get(key) != Some(value))
            };
            if engine
                .volumes()
                .list()?
                .iter()
                .any(|old| old.name == *name && differs(old))
            {
                if !self.yes {
                    warn(&format!(
                        "volume {name} keeps its former settings and its data; for the new settings, give it another name"
                    ));
                    continue;
                }
                return Err(Failure::new(format!(
                    "the settings of volume {name} have changed, and --yes does not delete data; save its files and run `minictl down` and `minictl volume rm {name}`, or leave out --yes to keep it"
                )));
            }
        }
        Ok(())
    }

    /// Reports what would happen to images and containers.
    pub(super) fn dry_run(
        &self,
        engine: &Engine,
        project: &Project,
        services: &[&Service],
        options: &UpOptions,
        caller: &Caller,
    ) -> Outcome {
        self.images
            .provide(engine, project, services, true, caller)?;
        Runner::new(engine, &project.name, &report).dry_up(project, services, options)?;
        Ok(0)
    }

    /// With `force`, the containers of the `named` services are replaced as with
    /// `--force-recreate`.
    pub(super) fn options<'a>(
        &self,
        named: impl IntoIterator<Item = &'a Service>,
        force: bool,
    ) -> UpOptions {
        let names = named.into_iter().map(|service| service.name.clone());
        UpOptions {
            scale: self.scale.iter().cloned().collect(),
            recreate: match (self.no_recreate, self.force_recreate || force) {
                (true, _) => Recreate::Never,
                (_, true) => Recreate::Also(names.collect()),
                _ => Recreate::Changed,
            },
            remove_orphans: self.remove_orphans,
            ..UpOptions::default()
        }
    }
}

const STOP_SIGNALS: [i32; 3] = [libc::SIGINT, libc::SIGTERM, libc::SIGHUP];

/// The limit that `--wait-timeout` sets; 0 is none.
pub(super) fn time_limit(seconds: Option<u64>) -> Option<Duration> {
    seconds
        .filter(|seconds| *seconds > 0)
        .map(Duration::from_secs)
}

pub(crate) fn up(mut args: UpArgs, source: &ProjectSource, invocation: &Invocation) -> Outcome {
    if args.monitor.is_some() {
        return Err(Failure::new(
            "--monitor works only for a stack; a project replaces its containers without watching them, so leave it out",
        ));
    }
    args.create.remove_orphans |= source.removes_orphans()?;
    args.style.separate_stderr = true;
    let project = super::images::load_to_run(source, &args.services, invocation)?;
    let services = project::select(&project, &args.services, !args.no_deps)?;
    let is_named_job = |service: &&&Service| {
        service.spec.triggers.is_some() && args.services.contains(&service.name)
    };
    if let Some(Service { name, .. }) = services.iter().find(is_named_job) {
        return Err(Failure::new(format!(
            "{name} is a job, which `up` doesn't start; use `minictl compose run {name}`"
        )));
    }
    for (option, names) in [
        ("--exit-code-from", args.exit_code_from.as_slice()),
        ("--attach", &args.attach),
    ] {
        if let Some(name) = names
            .iter()
            .find(|name| services.iter().all(|one| one.name != **name))
        {
            return Err(format!("{option} {name}: no such service is started").into());
        }
    }
    let engine = invocation.engine()?;
    args.create.check_volumes(&engine, &project, &services)?;
    if source.args.dry_run {
        let options = args.options(&services);
        return args
            .create
            .dry_run(&engine, &project, &services, &options, &invocation.caller);
    }
    if args.watch {
        return watching(&args, &engine, &project, &services);
    }

    let images = &args.create.images;
    let project = images.ensure(&engine, &project, &services, &invocation.caller)?;
    let services = project::select(&project, &args.services, !args.no_deps)?;
    if args.detach || args.wait || args.no_start {
        let options = args.options(&services);
        return detached(&engine, &project, &services, &options);
    }
    in_foreground(&args, &engine, &project, &services)
}

/// Brings services up without showing their logs. The first signal cancels that after the
/// current step. A second one ends the process.
pub(super) fn detached(
    engine: &Engine,
    project: &Project,
    services: &[&Service],
    options: &UpOptions,
) -> Outcome {
    let runner = &Runner::new(engine, &project.name, &report);
    let mut signals = Signals::catch(STOP_SIGNALS)?;
    let (finished, working) = io::pipe()?;
    let mut watch = move || {
        let mut code = None;
        loop {
            let mut events =
                [finished.as_fd(), signals.as_fd()].map(|fd| PollFd::new(fd, PollFlags::POLLIN));
            // A signal interrupts the call, and is then taken below.
            let _ = poll(&mut events, PollTimeout::NONE);
            if events[0].any() == Some(true) {
                return code;
            }
            if let Some(signal) = signals.take() {
                if code.replace(128 + signal).is_some() {
                    process::exit(128 + signal);
                }
                print_stderr("Cancelling; press Ctrl-C again to exit at once\n");
                runner.cancel();
            }
        }
    };
    thread::scope(|scope| {
        let worker = scope.spawn(move || {
            let _working = working;
            runner.up(project, services, options)
        });
        let code = watch();
        let result = worker.join().unwrap_or_else(|panic| resume_unwind(panic));
        match (code, result.err().map(report_all)) {
            (Some(code), _) => Ok(code),
            (None, Some(failure)) => Err(failure),
            (None, None) => Ok(0),
        }
    })
}

impl UpArgs {
    /// Whether it has an option for development or CI, which only a project has.
    pub(super) fn needs_project(&self) -> bool {
        self.watch
            || self.abort_on_container_exit
            || self.abort_on_container_failure
            || self.exit_code_from.is_some()
    }

    fn is_named(&self, service: &Service) -> bool {
        self.services.is_empty() || self.services.contains(&service.name)
    }

    /// Whether `up` in the foreground waits for a container and stops it. Dependencies of the named
    /// services run on, because others may need them.
    fn attends(&self, container: &Container) -> bool {
        let mut names = self.services.iter().chain(&self.exit_code_from);
        self.services.is_empty() || names.any(|name| name == labels::service(container))
    }

    fn options(&self, services: &[&Service]) -> UpOptions {
        let forced = services.iter().copied().filter(|one| {
            if self.is_named(one) {
                self.create.force_recreate || self.renew_anon_volumes
            } else {
                self.always_recreate_deps
            }
        });
        UpOptions {
            no_start: self.no_start,
            recreate_networks: !self.no_start && !self.create.no_recreate,
            renew_anonymous_volumes: self.renew_anon_volumes,
            wait: self.wait,
            wait_timeout: time_limit(self.wait_timeout),
            stop_timeout: self.timeout.seconds,
            ..self.create.options(forced, true)
        }
    }

    fn shows(&self, service: &Service) -> bool {
        if !self.attach.is_empty() {
            return self.attach.contains(&service.name) && !self.no_attach.contains(&service.name);
        }
        let is_hidden = service.host.is_detached || self.no_attach.contains(&service.name);
        (self.is_named(service) || self.attach_dependencies) && !is_hidden
    }

    /// Whether the exit of a container stops the others. A job that others wait for may complete.
    fn aborts(&self, project: &Project, service: &str, code: i32) -> bool {
        let is_watched = self.exit_code_from.as_deref() == Some(service);
        let at_any_exit = self.abort_on_container_exit || self.exit_code_from.is_some();
        match code {
            0 => is_watched || (at_any_exit && !project.is_awaited_job(service)),
            _ => at_any_exit || self.abort_on_container_failure,
        }
    }
}

/// Brings the services up and keeps them up to date, until a signal stops them.
fn watching(args: &UpArgs, engine: &Engine, project: &Project, services: &[&Service]) -> Outcome {
    let options = args.options(services);
    let output = Output::new(engine, args.style, args.timestamps)?;
    let shown = services.iter().filter(|service| args.shows(service));
    let shown: Vec<String> = shown.map(|service| service.name.clone()).collect();
    let mut watcher = Watcher::new(engine, project, services, &options)?;
    watcher.build.quiet = args.create.images.quiet_build;
    let code = watcher.run(Some(&args.create.images), &output, &shown)?;
    let runner = Runner::new(engine, &project.name, &report);
    let names: Vec<String> = services.iter().map(|one| one.name.clone()).collect();
    let mut containers = runner.replicas(&names)?;
    containers.retain(|one| args.attends(one));
    runner.stop(Some(project), &containers, args.timeout.seconds)?;
    Ok(code)
}

/// Brings the services up and shows their logs, until they have all exited or are stopped.
fn in_foreground(
    args: &UpArgs,
    engine: &Engine,
    project: &Project,
    services: &[&Service],
) -> Outcome {
    let output = Output::new(engine, args.style, args.timestamps)?;
    let tell = |event: Event<'_>| {
        report(event);
        output.wake();
    };
    let runner = Runner::new(engine, &project.name, &tell);
    let shown = services.iter().filter(|service| args.shows(service));
    for service in shown.clone() {
        let name = service.spec.task.container_name().map(str::to_owned);
        output.add(&name.unwrap_or_else(|| format!("{}-1", service.name)));
    }
    let foreground = Foreground {
        args,
        project,
        engine,
        runner: &runner,
        output: &output,
        started: services.iter().map(|one| one.name.clone()).collect(),
        shown: shown.map(|one| one.name.clone()).collect(),
        result: OnceLock::new(),
        own: OnceLock::new(),
    };
    thread::scope(|scope| foreground.run(scope, services))
}

struct Foreground<'a> {
    args: &'a UpArgs,
    project: &'a Project,
    engine: &'a Engine,
    runner: &'a Runner<'a>,
    output: &'a Output<'a>,
    /// The names of the services that are brought up.
    started: Vec<String>,
    /// The names of those whose logs are shown.
    shown: Vec<String>,
    /// Whether the services have come up, once that is known.
    result: OnceLock<bool>,
    /// Their containers, if they have come up. A later `up` may replace them.
    own: OnceLock<Vec<Container>>,
}

impl<'a> Foreground<'a> {
    fn run<'scope>(
        &'a self,
        scope: &'scope Scope<'scope, 'a>,
        services: &'a [&Service],
    ) -> Outcome {
        let mut signals = Signals::catch(STOP_SIGNALS)?;
        let begun = Timestamp::now();
        let mut followers = Followers::new(scope, self.output, Some(begun));
        followers.skip_ended(&self.runner.replicas(&self.started)?);
        let mut starting = Some(scope.spawn(|| self.bring_up(services)));
        let mut stopping: Option<ScopedJoinHandle<'_, Result<(), Failure>>> = None;
        let mut code = None;
        loop {
            let result = self.result.get().copied();
            let is_changing = result.is_none() || self.runner.is_locked();
            let mut containers = self.runner.replicas(&self.started)?;
            let shown = containers.iter().filter(|one| self.is_shown(one));
            followers.update(&shown.cloned().collect::<Vec<_>>());
            containers.retain(|one| self.args.attends(one));
            if let Some(signal) = signals.take() {
                if code.is_some() {
                    self.kill(&containers);
                } else {
                    print_stderr("Stopping; press Ctrl-C again to kill the containers\n");
                }
                code = code.or(Some(128 + signal));
            }
            let has_failed = result == Some(false);
            if has_failed && code.is_none() && !self.args.aborts(self.project, "", 1) {
                // The other services stay up, as with --detach.
                return Ok(1);
            }
            code = code
                .or(has_failed.then_some(1))
                .or(self.output.is_closed().then_some(128 + libc::SIGPIPE))
                .or_else(|| self.abort_code(&containers, begun, result.is_some()));
            if let Some(starting) = starting.take_if(|_| code.is_some()) {
                self.runner.cancel();
                stopping = Some(scope.spawn(move || self.stop(starting)));
            }
            let is_over = !is_changing && !containers.iter().any(is_active);
            if is_over && !containers.iter().any(|one| followers.follows(one)) {
                return Ok(self.exit_code(&containers, code, begun));
            }
            if let Some(thread) = stopping.take_if(|thread| thread.is_finished()) {
                thread.join().unwrap_or(Ok(()))?;
            }
            self.output.pause(Some(signals.as_fd()));
        }
    }

    fn is_shown(&self, container: &Container) -> bool {
        self.shown
            .iter()
            .any(|name| name == labels::service(container))
    }

    fn bring_up(&self, services: &[&Service]) {
        let result = self
            .runner
            .up(self.project, services, &self.args.options(services));
        let own = result.map_err(report_all);
        let is_up = own.map(|own| self.own.get_or_init(|| own)).is_ok();
        self.result.get_or_init(|| is_up);
        self.output.wake();
    }

    /// The exit code of the first container whose exit stops the others. Containers that are being
    /// replaced don't count, nor, until all `is_up`, those that `up` may have stopped itself.
    fn abort_code(&self, containers: &[Container], begun: Timestamp, is_up: bool) -> Option<i32> {
        let is_replaced = |old: &Container| {
            containers
                .iter()
                .any(|new| labels::get(new, labels::REPLACES) == old.id())
        };
        let exited = containers.iter().filter(|one| {
            !is_active(one)
                && one.state.finished_at >= Some(begun)
                && !is_replaced(one)
                && (is_up || one.state.started_at >= Some(begun))
        });
        let aborting = exited.filter_map(|one| {
            let code = one.state.exit_code?;
            let aborts = self.args.aborts(self.project, labels::service(one), code);
            aborts.then_some((one.state.finished_at, code))
        });
        aborting.min().map(|(_, code)| code)
    }

    /// Stops the containers, once no more are being started.
    fn stop(&self, starting: ScopedJoinHandle<'_, ()>) -> Result<(), Failure> {
        // It has reported its own errors.
        let _ = starting.join();
        let mut containers = self.runner.replicas(&self.started)?;
        containers.retain(|one| self.args.attends(one));
        Ok(self
            .runner
            .stop(Some(self.project), &containers, self.args.timeout.seconds)?)
    }

    fn kill(&self, containers: &[Container]) {
        for container in containers.iter().filter(|one| is_active(one)) {
            // It may have exited meanwhile.
            let _ = self.engine.containers().kill(container.id(), None);
        }
    }

    fn exit_code(&self, containers: &[Container], otherwise: Option<i32>, begun: Timestamp) -> i32 {
        let Some(service) = &self.args.exit_code_from else {
            return otherwise.unwrap_or(0);
        };
        // The replica that has ended first decides, because the others were stopped for it.
        let watched = containers
            .iter()
            .filter(|one| labels::service(one) == service && one.state.finished_at >= Some(begun))
            .min_by_key(|one| one.state.finished_at);
        if let (Some(watched), Some(own)) = (watched, self.own.get())
            && own.iter().all(|one| one.id() != watched.id())
        {
            print_error(&format!(
                "--exit-code-from {service}: its container was replaced by a later command"
            ));
            return 1;
        }
        let code = watched.and_then(|container| container.state.exit_code);
        // A service that never ran has not succeeded.
        code.or(otherwise.filter(|code| *code != 0)).unwrap_or(1)
    }
}
