//! `minictl compose run`.

use console::warn;
use engine::{RunSpec, Stdio};
use project::{Runner, UpOptions};
use remote::Caller;
use spec::mount::MountSpec;
use spec::network::NetworkAttach;

use super::source::{report, report_all};
use crate::arguments::compose::containers::RunArgs;
use crate::commands::compose::source::ProjectSource;
use crate::commands::container::foreground::{self, Foreground};
use crate::failure::{Failure, Outcome, from_start, print_id};
use crate::invocation::Invocation;
use crate::output::pairs;

/// The exit code is that of the container, if it was waited for.
pub(super) fn run(mut args: RunArgs, source: &ProjectSource, invocation: &Invocation) -> Outcome {
    args.read_variables(source)?;
    let name = &args.service_and_command[..1];
    let project = super::images::load_to_run(source, name, invocation)?;
    let needed = project::select(&project, name, !args.no_deps)?;
    let allowed = project::select(&project, name, false)?[0]
        .spec
        .check_manual_run();
    allowed.map_err(|error| Failure::of(&error))?;
    let mounts = args.mounts(&invocation.caller)?;
    let change = args.change()?;
    let engine = invocation.engine()?;

    let project = args
        .images
        .ensure(&engine, &project, &needed, &invocation.caller)?;
    let service = project::select(&project, name, false)?[0];
    let mut needed = project::select(&project, name, !args.no_deps)?;
    needed.retain(|other| other.name != service.name);
    let runner = Runner::new(&engine, &project.name, &report);
    let options = UpOptions {
        remove_orphans: args.remove_orphans,
        ..UpOptions::default()
    };
    runner.up(&project, &needed, &options).map_err(report_all)?;
    if !args.no_deps {
        runner.wait_for_dependencies(&project, service)?;
    }
    let container = runner.create_one_off(&project, service, mounts, change)?;
    let id = container.id();
    if args.process.detach {
        let started = engine
            .containers()
            .start(id, Stdio::Detached)
            .map_err(from_start)?;
        started.warnings.iter().for_each(|warning| warn(warning));
        runner.after_start(&container)?;
        print_id(id, &format!("container {id} was started"))?;
        return Ok(0);
    }
    let foreground = Foreground {
        caller: invocation.caller.clone(),
        stdin: args.process.has_stdin(),
        tty: args.process.has_tty(),
        detach_keys: args.detach_keys,
        stdout: true,
        stderr: true,
        proxy_signals: true,
    };
    // The hooks run beside the command, whose output must be relayed meanwhile.
    std::thread::scope(|scope| {
        let run_hooks = || {
            if let Err(error) = runner.after_start(&container) {
                warn(&sys::error::chain(&error));
            }
        };
        foreground::start_and(&engine, id, foreground, || drop(scope.spawn(run_hooks)))
    })
}

impl RunArgs {
    /// Gives the variables of `--env` their values, and adds those of `--env-from-file`.
    pub(super) fn read_variables(&mut self, source: &ProjectSource) -> Result<(), Failure> {
        source.fill_in(&mut self.process.env)?;
        let read = compose::read_env_files(&self.env_from_file, source.found()?);
        for (name, value) in read.map_err(|error| Failure::of(&error))? {
            self.process.env.insert(0, format!("{name}={value}"));
        }
        Ok(())
    }

    fn mounts(&self, caller: &Caller) -> Result<Vec<MountSpec>, Failure> {
        caller.mounts(|here| {
            let mounts = self
                .volumes
                .iter()
                .map(|text| MountSpec::parse_volume(text, here));
            Ok(mounts.collect::<Result<_, _>>().map_err(String::from)?)
        })
    }

    /// Checks the options. Returns the function that applies them to a container of the service.
    fn change(&self) -> Result<impl FnOnce(&mut RunSpec), Failure> {
        let entrypoint = self.entrypoint.as_deref().map(spec::shell_words::split);
        let entrypoint = entrypoint.transpose().map_err(String::from)?;
        Ok(move |spec: &mut RunSpec| {
            let container = &mut spec.container;
            let process = &self.process;
            let command = &self.service_and_command[1..];
            if !command.is_empty() || entrypoint.is_some() {
                container.command = command.to_vec();
            }
            container.entrypoint = entrypoint.or(container.entrypoint.take());
            container.env.extend(process.env.iter().cloned());
            container.labels.extend(pairs(&self.labels));
            container.user = process.user.clone().or(container.user.take());
            container.workdir = process.workdir.clone().or(container.workdir.take());
            (container.stdin, container.tty) = (process.interactive, process.has_tty());
            container
                .cap_add
                .retain(|capability| !self.cap_drop.contains(capability));
            container
                .cap_drop
                .retain(|capability| !self.cap_add.contains(capability));
            container.cap_add.extend_from_slice(&self.cap_add);
            container.cap_drop.extend_from_slice(&self.cap_drop);
            spec.name = self.name.clone().or(spec.name.take());
            spec.remove = self.remove;
            if !self.service_ports {
                spec.ports.clone_from(&self.publish);
            }
            for network in spec.networks.iter_mut().filter(|_| !self.use_aliases) {
                if let NetworkAttach::Network(endpoint) = network {
                    endpoint.aliases.clear();
                }
            }
        })
    }
}
