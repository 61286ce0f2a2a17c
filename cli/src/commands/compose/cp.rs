//! `minictl compose cp`.

use std::path::Path;

use project::labels;
use remote::Place;

use crate::arguments::compose::containers::CpArgs;
use crate::commands::compose::source::ProjectSource;
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

impl CpArgs {
    /// Returns the service that is copied from or to, and the path in it.
    pub(super) fn in_service(&self) -> Result<(&str, &Path), Failure> {
        match (Place::of(&self.source), Place::of(&self.target)) {
            (Place::Container(service, path), _) | (_, Place::Container(service, path)) => {
                Ok((service, path))
            }
            _ => Err(Failure::new(
                "either the source or the target must be in a service; write it as SERVICE:PATH",
            )),
        }
    }
}

pub(super) fn copy(args: &CpArgs, project: &ProjectSource, invocation: &Invocation) -> Outcome {
    let source = Place::of(&args.source);
    let target = Place::of(&args.target);
    let (service, path) = args.in_service()?;
    let opened = project.open(invocation)?;
    let mut containers = opened.runner().containers()?;
    project.check(&[service.to_owned()], &containers)?;
    containers
        .retain(|one| labels::service(one) == service && (args.all || !labels::is_one_off(one)));
    containers.sort_by_key(labels::is_one_off);
    containers.retain(|one| args.index.is_none_or(|index| labels::number(one) == index));
    let Some(first) = containers.first() else {
        let number = args.index.map(|index| format!(" number {index}"));
        return Err(format!(
            "service {service} has no container{}",
            number.unwrap_or_default()
        )
        .into());
    };
    match source {
        Place::Container(..) => {
            let source = Place::Container(first.name(), path);
            args.options
                .copy(&opened.engine, source, target, &invocation.caller)?;
        }
        Place::Stream if containers.len() > 1 => {
            return Err(format!(
                "service {service} has several containers, and standard input can be read only once; choose one with --index"
            ).into());
        }
        _ => {
            for container in &containers {
                let target = Place::Container(container.name(), path);
                args.options
                    .copy(&opened.engine, source, target, &invocation.caller)?;
            }
        }
    }
    Ok(0)
}
