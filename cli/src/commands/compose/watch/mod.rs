//! `minictl compose watch`, and `minictl up --watch`.

mod mounted;
mod tree;

use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use compose::{Project, Service, WatchAction, WatchRule};
use engine::{Container, CopyOptions, Engine};
use jiff::Timestamp;
use model::Hook;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use project::{Event, Runner, Selection, UpOptions, is_active};
use remote::Caller;
use sys::signals::Signals;

use super::build_images::{BuildOptions, build_all};
use super::follow::{Followers, Output};
use super::source::{report, report_all};
use crate::arguments::compose::lifecycle::WatchArgs;
use crate::arguments::compose::project::ImageArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;
use mounted::Mounted;
use tree::{Change, Tree};

/// Changes are applied when there has been no further one for this many milliseconds.
const QUIET_MS: u16 = 100;
/// They are applied anyway after this many such pauses.
const MAX_PAUSES: u32 = 20;

pub(super) fn watch(args: &WatchArgs, source: &ProjectSource, invocation: &Invocation) -> Outcome {
    let project = source.load(&args.services)?;
    let services = project::select(&project, &args.services, true)?;
    let engine = invocation.engine()?;
    let options = UpOptions::default();
    let mut watcher = Watcher::new(&engine, &project, &services, &options)?;
    (watcher.build.quiet, watcher.prune) = (args.quiet, args.prune);
    let images = ImageArgs {
        quiet_build: args.quiet,
        ..ImageArgs::default()
    };
    let shown = services.iter().filter(|service| !service.host.is_detached);
    let shown: Vec<String> = shown.map(|service| service.name.clone()).collect();
    let output = Output::new(&engine, args.style, false)?;
    watcher.run((!args.no_up).then_some(&images), &output, &shown)
}

/// Watches the files of services.
pub(super) struct Watcher<'a> {
    engine: &'a Engine,
    project: &'a Project,
    services: &'a [&'a Service],
    options: &'a UpOptions,
    runner: Runner<'a>,
    files: sys::watch::Watcher,
    pub(super) build: BuildOptions,
    prune: bool,
}

/// The rules of a service, each with its files.
type Rules<'a> = Vec<(&'a WatchRule, Tree)>;

impl<'a> Watcher<'a> {
    pub(super) fn new(
        engine: &'a Engine,
        project: &'a Project,
        services: &'a [&'a Service],
        options: &'a UpOptions,
    ) -> Result<Self, Failure> {
        if services.iter().all(|service| service.host.watch.is_empty()) {
            return Err(Failure::new(
                "there is nothing to watch: add `develop.watch` to a service",
            ));
        }
        Ok(Watcher {
            engine,
            project,
            services,
            options,
            runner: Runner::new(engine, &project.name, &report),
            build: BuildOptions::default(),
            prune: false,
            files: sys::watch::Watcher::new().map_err(|error| format!("watch files: {error}"))?,
        })
    }

    /// With `images`, first builds the watched services and brings all up. Then shows the logs of
    /// the `shown` services and applies changes until a signal arrives.
    pub(super) fn run(
        &self,
        images: Option<&ImageArgs>,
        output: &Output<'_>,
        shown: &[String],
    ) -> Outcome {
        // The first scan comes before the build, so that no change falls between the two.
        let mut watched = Vec::new();
        let mut initial = Vec::new();
        for &service in self
            .services
            .iter()
            .filter(|one| !one.host.watch.is_empty())
        {
            let mut rules = Rules::new();
            for rule in &service.host.watch {
                let mut tree = Tree::new(rule, service.host.build.as_ref())?;
                let all = tree.scan(&self.files)?;
                initial.extend(rule.initial_sync.then_some((service, rule, all)));
                rules.push((rule, tree));
            }
            watched.push((service, rules));
        }
        let begun = Timestamp::now();
        if let Some(images) = images {
            let services: Vec<&Service> = watched.iter().map(|(service, _)| *service).collect();
            build_all(
                self.engine,
                self.project,
                &services,
                &self.build,
                &Caller::default(),
            )?;
            images.ensure(self.engine, self.project, self.services, &Caller::default())?;
            (self.runner.up(self.project, self.services, self.options)).map_err(report_all)?;
        }
        for (service, rule, all) in initial {
            self.sync(service, rule, &all)?;
        }
        let is_over = AtomicBool::new(false);
        thread::scope(|scope| {
            scope.spawn(|| self.show_logs(output, shown, begun, &is_over));
            let outcome = self.apply_changes(&mut watched);
            is_over.store(true, Ordering::Relaxed);
            output.wake();
            outcome
        })
    }

    fn show_logs(
        &self,
        output: &Output<'_>,
        names: &[String],
        since: Timestamp,
        is_over: &AtomicBool,
    ) {
        thread::scope(|scope| {
            let mut followers = Followers::new(scope, output, Some(since));
            while !is_over.load(Ordering::Relaxed) && !names.is_empty() {
                // Watching goes on if logs can't be shown.
                followers.update(&self.runner.replicas(names).unwrap_or_default());
                output.pause(None);
            }
        });
    }

    fn apply_changes(&self, watched: &mut [(&Service, Rules<'_>)]) -> Outcome {
        report(Event::Progress {
            kind: "Project",
            name: &self.project.name,
            text: "Watching",
        });
        loop {
            if let Some(signal) = self.wait()? {
                return Ok(128 + signal);
            }
            for (service, rules) in &mut *watched {
                let mut changed = Vec::new();
                for (rule, tree) in rules {
                    changed.push((*rule, tree.scan(&self.files)?));
                }
                changed.retain(|(_, changes)| !changes.is_empty());
                match self.apply(service, &changed) {
                    // A signal has ended the build.
                    Err(failure) if failure.code() > 128 => return Ok(failure.report()),
                    // The next change may correct the mistake.
                    Err(failure) => _ = failure.report(),
                    Ok(()) => {}
                }
            }
        }
    }

    /// Waits until files have changed and are quiet again. Returns the signal that ended the wait
    /// instead, if one did.
    fn wait(&self) -> Result<Option<i32>, Failure> {
        // Signals are caught only here, because a build catches them itself.
        let mut signals = Signals::catch([libc::SIGINT, libc::SIGTERM, libc::SIGHUP])?;
        let mut timeout = PollTimeout::NONE;
        for _ in 0..MAX_PAUSES {
            let mut both = [signals.as_fd(), self.files.as_fd()]
                .map(|one| PollFd::new(one, PollFlags::POLLIN));
            if poll(&mut both, timeout) == Ok(0) {
                break;
            }
            if let Some(signal) = signals.take() {
                return Ok(Some(signal));
            }
            self.files.take_events()?;
            timeout = QUIET_MS.into();
        }
        Ok(None)
    }

    /// Removes those images of former containers that have no name and no container now.
    fn remove_images_of(&self, former: &[Container]) -> Result<(), Failure> {
        let present = self.engine.containers().list(true)?;
        for image in self.engine.images().list()? {
            let id = image.id.to_string();
            let has_it = |one: &Container| one.record.image_id == id;
            if image.references.is_empty()
                && former.iter().any(has_it)
                && !present.iter().any(has_it)
            {
                self.engine.images().remove(&id, false)?;
            }
        }
        Ok(())
    }

    fn apply(
        &self,
        service: &Service,
        changed: &[(&WatchRule, Vec<Change>)],
    ) -> Result<(), Failure> {
        let has = |action| changed.iter().any(|(rule, _)| rule.action == action);
        if has(WatchAction::Rebuild) {
            let former = self.runner.replicas(std::slice::from_ref(&service.name))?;
            build_all(
                self.engine,
                self.project,
                &[service],
                &self.build,
                &Caller::default(),
            )?;
            let mut options = UpOptions {
                scale: self.options.scale.clone(),
                ..UpOptions::default()
            };
            // Services that share its namespaces, or restart with it, have to follow.
            let mut affected = self.services.to_vec();
            affected.retain(|other| {
                let mut dependencies = other.spec.depends_on.iter();
                other.name == service.name
                    || other.shares_with(service)
                    || dependencies.any(|on| on.restart && on.service == service.spec.name)
            });
            options
                .scale
                .retain(|name, _| affected.iter().any(|one| one.name == *name));
            (self.runner.up(self.project, &affected, &options)).map_err(report_all)?;
            if self.prune {
                self.remove_images_of(&former)?;
            }
        }
        for (rule, changes) in changed {
            self.sync(service, rule, changes)?;
        }
        for (rule, _) in changed {
            if let (WatchAction::SyncExec, Some(hook)) = (rule.action, &rule.exec) {
                self.exec(service, hook)?;
            }
        }
        if has(WatchAction::Restart) || has(WatchAction::SyncRestart) {
            let selection = Selection {
                files: Some(self.project.clone()),
                names: vec![service.name.clone()],
                orphans: false,
            };
            self.runner.restart(&selection, true, None)?;
        }
        Ok(())
    }

    fn containers(&self, service: &Service) -> Result<Vec<Container>, Failure> {
        Ok(self.runner.replicas(std::slice::from_ref(&service.name))?)
    }

    /// Makes the changes in the containers of a service, if the rule has a target.
    fn sync(&self, service: &Service, rule: &WatchRule, changes: &[Change]) -> Result<(), Failure> {
        let Some(target) = &rule.target else {
            return Ok(());
        };
        for container in self.containers(service)? {
            let mounted = Mounted::new(self.project, &container, &rule.path);
            let mut changes: Vec<&Change> = changes.iter().collect();
            changes.retain(|change| !mounted.leads_back(&below(target, change.path())));
            let files = self.engine.containers().files(container.id())?;
            for change in &changes {
                match change {
                    Change::Removed(path) => files.remove(&below(target, path))?,
                    Change::DirectoryCreated(path) => {
                        files.create_directories(&below(target, path))?
                    }
                    Change::Written(path) => {
                        let from = below(&rule.path, path);
                        let to = below(target, path);
                        files.create_directories(to.parent().unwrap_or(target))?;
                        let copied = if path.as_os_str().is_empty() {
                            // The rule names this file, and its target may be a directory.
                            let options = CopyOptions {
                                follow_link: true,
                                archive: false,
                            };
                            files.copy_in(&from, &to, &options)
                        } else {
                            files.replace(&from, &to)
                        };
                        // If it has been removed since the scan, the next one says so.
                        if from.symlink_metadata().is_ok() {
                            copied?;
                        }
                    }
                }
            }
            let text = match changes.len() {
                0 => "Nothing to sync".to_owned(),
                1 => "Synced 1 change".to_owned(),
                count => format!("Synced {count} changes"),
            };
            report(Event::Progress {
                kind: "Container",
                name: container.name(),
                text: &text,
            });
        }
        Ok(())
    }

    fn exec(&self, service: &Service, hook: &Hook) -> Result<(), Failure> {
        let containers = self.containers(service)?;
        for container in containers.iter().filter(|one| is_active(one)) {
            self.runner.run_hook(container, hook)?;
        }
        Ok(())
    }
}

/// `root` itself if `relative` is empty; joining that would add a slash, which a file can't have.
fn below(root: &Path, relative: &Path) -> PathBuf {
    root.components().chain(relative.components()).collect()
}
