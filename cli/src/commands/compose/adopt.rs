//! `minictl compose adopt`.

use std::collections::BTreeMap;

use adoption::{Action, Error, Frontend, Listings, LoadedStack, Move, MoveOutcome, Transfer};
use api::v1::DeployStackReply;
use client::Client;
use compose::{Project, Request};
use engine::{Engine, Image, Reference, journal};
use model::{Platform, StackSpec};

use super::source::{ProjectSource, report};
use crate::arguments::compose::deployments::AdoptArgs;
use crate::arguments::compose::project::{Progress, Settings};
use crate::commands::certificate::wait as certificates;
use crate::commands::cluster::single;
use crate::commands::image::upload;
use crate::commands::stack;
use crate::commands::stack::files::{DataFiles, Sender};
use crate::commands::stack::source::DeployOptions;
use crate::commands::stack::up::{WaitArgs, follow};
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::registry::{RegistryArgs, Resolve};
use remote::StackFiles;

pub(super) fn adopt(args: &AdoptArgs, source: &ProjectSource, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    let name = source.name()?;
    if args.apply && invocation.is_server() {
        single::ensure(invocation)?;
    }
    let Some(client) = invocation.manager()? else {
        return Err(Failure::new(format!(
            "only a manager can plan the move of project {name}; on a single server where minid runs, --apply makes it one, and on a worker, promote the node"
        )));
    };

    let frontend = Command {
        name: &name,
        args,
        source,
        invocation,
        engine: &engine,
        client: &client,
    };
    let adoption = Move {
        name: name.clone(),
        engine: &engine,
        client: &client,
        frontend: &frontend,
        report,
        start_timeout: args.wait_timeout.0,
    };
    let action = if args.undo {
        Action::Undo
    } else if args.apply {
        Action::Apply
    } else {
        Action::Plan
    };

    match adoption.run(action)? {
        MoveOutcome::Planned => {
            print("\nNothing was changed. To carry this out, add --apply.\n")?;
            Ok(0)
        }
        MoveOutcome::Deployed => {
            let view = client.find_stack(&name)?.unwrap_or_default();
            let services = view.services.iter().flat_map(|view| &view.service);
            let hosts = certificates::names(services.map(|service| &service.spec));
            certificates::wait_for(&client, &hosts, false, Some(args.wait_timeout.0))
        }
        MoveOutcome::CleanedUp | MoveOutcome::Undone => Ok(0),
        MoveOutcome::RolledBack => Ok(1),
    }
}

/// Refuses to change an application that is neither a project nor a stack yet.
pub(super) fn refuse_unfinished(
    source: &ProjectSource,
    invocation: &Invocation,
) -> Result<(), Failure> {
    if !invocation.is_local() || !invocation.is_member() {
        return Ok(());
    }
    let config = invocation.config()?;
    // Other users of a manager can't read the journals, and have no projects there either.
    if !journal::of_projects(&config.data_root).exists() {
        return Ok(());
    }
    Ok(adoption::refuse_unfinished(&config, &source.name()?)?)
}

/// Gives a move the steps of `stack up`.
struct Command<'a> {
    name: &'a str,
    args: &'a AdoptArgs,
    source: &'a ProjectSource,
    invocation: &'a Invocation,
    engine: &'a Engine,
    client: &'a Client,
}

impl Frontend for Command<'_> {
    fn load_project(&self) -> Result<(Request, Project), Error> {
        let request = Request {
            stack: self.name.to_owned(),
            ..self.source.request(&[])?
        };
        // Its warnings are about one host, so they no longer matter.
        let (mut project, _) =
            compose::load_project(&request).map_err(|error| Failure::of(&error))?;

        super::remote_files::prepare(&mut project, &self.invocation.caller)?;
        Ok((request, project))
    }

    fn load_stack(&self, request: Request) -> Result<LoadedStack, Error> {
        let mut loaded = stack::source::load(&request)?;
        let commit = self.invocation.caller.commit(&loaded.sources.directory);
        loaded.stack.commit = commit.unwrap_or_default();
        Ok(LoadedStack {
            request,
            spec: loaded.stack,
            sources: loaded.sources,
        })
    }

    fn find_in_registry(&self, name: &str, image: &Image) -> Result<Option<Vec<Platform>>, Error> {
        let (Some(host), Ok(pinned)) = (
            self.invocation.this_host,
            format!("{name}@{}", image.digest).parse(),
        ) else {
            return Ok(None);
        };
        let wanted = BTreeMap::from([(name.to_owned(), pinned)]);
        let response = host.look_up(&wanted, self.invocation)?.remove(name);
        Ok(response
            .and_then(Result::ok)
            .map(|(_, platforms)| platforms))
    }

    fn provide_images(&self, spec: &mut StackSpec, sources: &Project) -> Result<(), Error> {
        let options = DeployOptions {
            prune: false,
            resolve_image: Some(Resolve::Always),
            registry: RegistryArgs {
                with_registry_auth: self.args.with_registry_auth,
            },
            allow_dip: false,
        };
        options.provide_images(spec, sources, &[], !self.args.apply, self.invocation)?;
        Ok(())
    }

    fn push_image(&self, image: &Reference) -> Result<(), Error> {
        upload::push(self.engine, image, false, self.invocation)?;
        Ok(())
    }

    fn send_files(
        &self,
        stack: &LoadedStack,
        transfer: Transfer<'_>,
    ) -> Result<(StackSpec, Listings), Error> {
        let (running, data) = match transfer {
            Transfer::Plan | Transfer::ReadOnly => (&[][..], DataFiles::Ignored),
            Transfer::Data { sent, except } => (sent, DataFiles::SentExcept(except)),
        };
        let sender = Sender {
            client: self.client,
            invocation: self.invocation,
            running,
            is_plan: matches!(transfer, Transfer::Plan),
            data,
            uses_folders: true,
        };

        let mut spec = stack.spec.clone();
        let files = StackFiles::new(stack.spec.clone(), stack.sources.clone(), &stack.request);
        let listings = sender.send(&mut spec, &files)?;
        Ok((spec, listings))
    }

    fn follow(&self, reply: &DeployStackReply) -> bool {
        let wait = WaitArgs {
            detach: false,
            wait_timeout: Some(self.args.wait_timeout.0),
            quiet: Settings::current().progress == Progress::Quiet,
        };
        follow(self.client, self.name, reply, wait, None).unwrap_or_else(Failure::report) == 0
    }

    fn show_plan(&self, steps: &str, reply: &DeployStackReply) -> Result<(), Error> {
        for warning in &reply.warnings {
            console::warn(warning);
        }
        let changes = stack::plan::text(reply);
        self.print(&format!(
            "Project {} becomes a stack:\n{steps}\n{changes}",
            self.name
        ))
    }

    fn print(&self, text: &str) -> Result<(), Error> {
        Ok(print(text)?)
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Error::Frontend(Box::new(failure))
    }
}

/// A failure that has passed through the library keeps its exit code.
impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Frontend(cause) => match cause.downcast() {
                Ok(failure) => *failure,
                Err(other) => Failure::of(&*other),
            },
            other => Failure::of(&other),
        }
    }
}
