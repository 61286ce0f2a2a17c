//! The options that choose a project, and opening it.

use std::cell::OnceCell;

use compose::{Project, Request};
use console::{print_stderr, warn};
use engine::{Container, Engine};
use project::{Event, Runner, Selection, Verb, labels};
use remote::{Caller, compose_files};

use crate::arguments::compose::project::{Progress, ProjectArgs, Settings};
use crate::failure::{Failure, Outcome, for_each};
use crate::invocation::Invocation;

/// The variable that stands for `--remove-orphans`.
const REMOVE_ORPHANS: &str = "COMPOSE_REMOVE_ORPHANS";

/// The project that a command line means. Its files are read when they are needed.
pub(super) struct ProjectSource {
    pub(super) args: ProjectArgs,
    caller: Caller,
    /// Standard input can be read only once.
    request: OnceCell<Request>,
}

impl ProjectSource {
    pub(super) fn new(args: ProjectArgs, caller: &Caller) -> Self {
        ProjectSource {
            args,
            caller: caller.clone(),
            request: OnceCell::new(),
        }
    }

    /// Returns the application with this name. No files are read.
    pub(super) fn named(name: String, caller: &Caller) -> Self {
        let request = Request {
            env: caller.variables(),
            ..Request::default()
        };
        ProjectSource {
            args: ProjectArgs {
                project_name: Some(name),
                ..ProjectArgs::default()
            },
            caller: caller.clone(),
            request: request.into(),
        }
    }

    /// Returns the same project, with the variables that its server holds.
    pub(super) fn with_stored(&self, stored: compose::Stored) -> Result<Self, Failure> {
        let request = compose::with_stored(self.found()?.clone(), stored);
        Ok(ProjectSource {
            args: self.args.clone(),
            caller: self.caller.clone(),
            request: request.map_err(|error| Failure::of(&error))?.into(),
        })
    }

    /// The files, if there are any, and the variables.
    pub(super) fn found(&self) -> Result<&Request, Failure> {
        if let Some(request) = self.request.get() {
            return Ok(request);
        }
        let directory = self.args.project_directory.as_deref();
        let request = compose_files::request(
            &self.args.files,
            &self.args.env_files,
            directory,
            &self.caller,
        )?;
        Ok(self.request.get_or_init(|| request))
    }

    /// The request for the files. The profiles of `services` are enabled.
    pub(super) fn request(&self, services: &[String]) -> Result<Request, Failure> {
        let found = self.found()?;
        compose_files::require(found, "-f")?;
        Ok(Request {
            stack: self.args.project_name.clone().unwrap_or_default(),
            profiles: self.args.profiles.clone(),
            services: services.to_vec(),
            all_resources: self.args.all_resources,
            dialect: compose::Dialect::Compose,
            underscores: self.args.compatibility || found.is_on("COMPOSE_COMPATIBILITY"),
            ..found.clone()
        })
    }

    /// Loads the files and prints their warnings.
    pub(super) fn load(&self, services: &[String]) -> Result<Project, Failure> {
        load(&self.request(services)?)
    }

    /// Loads the files for a command that starts nothing, so that what only containers need may be
    /// missing. Prints their warnings.
    pub(super) fn load_for_images(&self, services: &[String]) -> Result<Project, Failure> {
        load(&Request {
            only_printed: true,
            ..self.request(services)?
        })
    }

    /// The name of the project, if commands on its containers go by that alone: with `-p` and no
    /// `-f`, or with `COMPOSE_PROJECT_NAME` where there is no file.
    fn name_alone(&self) -> Result<Option<&str>, Failure> {
        let found = self.found()?;
        let given = self
            .args
            .project_name
            .as_deref()
            .filter(|_| self.args.files.is_empty());
        let variable = found.variable("COMPOSE_PROJECT_NAME");
        Ok(given.or(variable.filter(|_| found.files.is_empty())))
    }

    /// Loads as much of the files as is needed to select containers.
    fn outline(&self, services: &[String]) -> Result<Project, Failure> {
        outline(self.request(services)?)
    }

    /// Loads the outline of the services of all profiles.
    pub(super) fn with_all_profiles(&self) -> Result<Project, Failure> {
        outline(Request {
            profiles: vec!["*".to_owned()],
            ..self.request(&[])?
        })
    }

    /// What a command that changes containers means by these services. Files must load.
    pub(super) fn selection(&self, services: &[String]) -> Result<Selection, Failure> {
        let files = match self.name_alone()? {
            Some(_) => None,
            None => Some(self.outline(services)?),
        };
        Ok(Selection {
            files,
            names: services.to_vec(),
            // In Docker Compose, `down` and `kill` take this from the environment, never from
            // `.env`.
            orphans: self.caller.variable(REMOVE_ORPHANS).is_some() && self.removes_orphans()?,
        })
    }

    /// Gives each `NAME` of `--env` its value from the environment or the env files, if it has one.
    pub(super) fn fill_in(&self, env: &mut [String]) -> Result<(), Failure> {
        for entry in env {
            if let Some(value) = self.found()?.env.get(entry) {
                *entry = format!("{entry}={value}");
            }
        }
        Ok(())
    }

    /// Whether a variable stands for `--remove-orphans`.
    pub(super) fn removes_orphans(&self) -> Result<bool, Failure> {
        Ok(self.found()?.is_on(REMOVE_ORPHANS))
    }

    /// Opens the project, and finds the containers that `stop` and similar commands act on.
    pub(super) fn selected(
        &self,
        services: &[String],
        invocation: &Invocation,
    ) -> Result<(OpenProject, Selection, Vec<Container>), Failure> {
        let opened = self.open(invocation)?;
        let selection = self.selection(services)?;
        let containers = opened.runner().select(Verb::Stop, &selection)?;
        Ok((opened, selection, containers))
    }

    /// The names of the external networks and volumes in default files that `-p` has set aside.
    pub(super) fn external_names(&self) -> Result<Vec<String>, Failure> {
        if self.name_alone()?.is_none() || self.found()?.files.is_empty() {
            return Ok(Vec::new());
        }
        let project = self.outline(&[])?;
        let networks = project.networks.into_iter().filter(|one| one.external);
        let volumes = project.volumes.into_iter().filter(|one| one.external);
        let networks = networks.map(|network| network.name);
        Ok(networks.chain(volumes.map(|volume| volume.name)).collect())
    }

    /// Opens the project for a command on the containers that it has. With `--project-name`, that
    /// needs no files.
    pub(super) fn open(&self, invocation: &Invocation) -> Result<OpenProject, Failure> {
        Ok(OpenProject {
            name: self.name()?,
            engine: invocation.engine()?,
        })
    }

    /// Returns the name of the application.
    pub(super) fn name(&self) -> Result<String, Failure> {
        let request = match self.name_alone()? {
            Some(name) => Request {
                stack: name.to_owned(),
                ..Request::default()
            },
            None => self.request(&[])?,
        };
        compose::project_name(&request).map_err(|error| Failure::of(&error))
    }

    /// Refuses names of services that have no container and are not in the files.
    pub(super) fn check(
        &self,
        services: &[String],
        containers: &[Container],
    ) -> Result<(), Failure> {
        let has_container =
            |name: &String| containers.iter().any(|one| labels::service(one) == name);
        let others: Vec<String> = services
            .iter()
            .filter(|name| !has_container(name))
            .cloned()
            .collect();
        let Some(first) = others.first() else {
            return Ok(());
        };
        match self.selection(&others)?.files {
            Some(project) => Ok(project::select(&project, &others, false).map(drop)?),
            None => Err(Failure::new(format!("service {first} has no container"))),
        }
    }

    /// Opens the project, and finds the containers of these services, or of all in any profile.
    /// Those of `compose run` are left out.
    pub(super) fn replicas(
        &self,
        services: &[String],
        invocation: &Invocation,
    ) -> Result<(OpenProject, Vec<Container>), Failure> {
        let opened = self.open(invocation)?;
        let containers = opened.runner().replicas(services)?;
        self.check(services, &containers)?;
        Ok((opened, containers))
    }

    /// Opens the project, and finds the container of a service that has this number. Without a
    /// number it is the first, where running ones come first, and replicas before those of
    /// `compose run`.
    pub(super) fn container(
        &self,
        service: &str,
        index: Option<u64>,
        invocation: &Invocation,
    ) -> Result<(OpenProject, Container), Failure> {
        let opened = self.open(invocation)?;
        let mut containers = opened.runner().containers()?;
        self.check(&[service.to_owned()], &containers)?;
        let index = index.filter(|index| *index > 0);
        containers.retain(|one| {
            labels::service(one) == service
                && index.is_none_or(|index| labels::number(one) == index)
        });
        let first = containers
            .into_iter()
            .min_by_key(|one| (!one.is_alive(), labels::is_one_off(one)));
        Ok((opened, first.ok_or_else(|| not_running(service, index))?))
    }

    /// Works like [`container`](Self::container), for a container that must be running.
    pub(super) fn running(
        &self,
        service: &str,
        index: Option<u64>,
        invocation: &Invocation,
    ) -> Result<(OpenProject, Container), Failure> {
        let (opened, container) = self.container(service, index, invocation)?;
        if container.is_alive() {
            Ok((opened, container))
        } else {
            Err(not_running(service, index))
        }
    }
}

/// Loads as much of the files as is needed to select services.
pub(super) fn outline(request: Request) -> Result<Project, Failure> {
    let loaded = compose::load_project(&Request {
        only_printed: true,
        only_outline: true,
        ..request
    });
    Ok(loaded.map_err(|error| Failure::of(&error))?.0)
}

fn not_running(service: &str, index: Option<u64>) -> Failure {
    Failure::new(match index {
        Some(index) => format!("service {service} has no running container number {index}"),
        None => {
            format!("service {service} is not running; start it with `minictl up -d {service}`")
        }
    })
}

/// A project of this host.
pub(super) struct OpenProject {
    pub(super) engine: Engine,
    pub(super) name: String,
}

impl OpenProject {
    pub(super) fn runner(&self) -> Runner<'_> {
        Runner::new(&self.engine, &self.name, &report)
    }
}

/// Prints an event of a project to standard error.
pub(crate) fn report(event: Event<'_>) {
    match event {
        Event::Progress { kind, name, text } => match Settings::current().progress {
            Progress::Quiet => {}
            Progress::Json => {
                let object = serde_json::json!({"id": format!("{kind} {name}"), "text": text});
                print_stderr(&format!("{object}\n"));
            }
            _ => print_stderr(&format!(" {kind} {name}  {text}\n")),
        },
        Event::Warning(text) => warn(text),
    }
}

/// Calls `change` with the name of each container, and reports `text` if it succeeds. It goes on
/// after a failure.
pub(super) fn change_each(
    containers: &[Container],
    text: &str,
    change: impl Fn(&str) -> engine::Result<()>,
) -> Outcome {
    let names: Vec<String> = containers.iter().map(|one| one.name().to_owned()).collect();
    for_each(&names, |name| {
        change(name)?;
        let kind = "Container";
        report(Event::Progress { kind, name, text });
        Ok(())
    })
}

impl From<project::Error> for Failure {
    fn from(error: project::Error) -> Self {
        Failure::of(&error)
    }
}

/// Prints the errors of `up`; the failure that is left has only the exit code.
pub(super) fn report_all(errors: Vec<project::Error>) -> Failure {
    for error in errors {
        if !matches!(error, project::Error::Cancelled) {
            Failure::from(error).report();
        }
    }
    Failure::silent(1)
}

/// Loads files and prints their warnings.
pub(super) fn load(request: &Request) -> Result<Project, Failure> {
    let (project, warnings) =
        compose::load_project(request).map_err(|error| Failure::of(&error))?;
    for warning in &warnings {
        warn(&warning.to_string());
    }
    Ok(project)
}
