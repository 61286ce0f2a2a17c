//! `minictl service scale`.

use client::Client;
use model::{ServiceMode, ServiceSpec};

use super::requests::{WaitArgs, change};
use crate::failure::{Failure, Outcome, for_each, print};
use crate::invocation::Invocation;

/// Change the number of tasks of services
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl service scale web=10
  minictl service scale -d web=3 worker=0")]
pub(crate) struct Args {
    #[command(flatten)]
    wait: WaitArgs,
    /// Name or ID, and the number of tasks
    #[arg(required = true, value_name = "SERVICE=NUMBER", value_parser = target)]
    targets: Vec<(String, u64)>,
}

fn target(text: &str) -> Result<(String, u64), Failure> {
    let wrong = || "use SERVICE=NUMBER, such as web=3".to_owned();
    let (name, number) = text.rsplit_once('=').ok_or_else(wrong)?;
    let number = number.parse().map_err(|_| wrong())?;
    match name {
        "" => Err(Failure::new(wrong())),
        name => Ok((name.to_owned(), number)),
    }
}

pub(crate) fn scale(args: &Args, invocation: &Invocation) -> Outcome {
    scale_all(&invocation.client()?, &args.targets, args.wait)
}

/// Scales all services, then waits for each.
pub(crate) fn scale_all(client: &Client, targets: &[(String, u64)], wait: WaitArgs) -> Outcome {
    let mut scaled = Vec::new();
    let names: Vec<String> = targets.iter().map(|(name, _)| name.clone()).collect();
    let mut targets = targets.iter();
    let code = for_each(&names, |name| {
        let number = targets.next().map_or(0, |(_, number)| *number);
        scaled.push(change(client, name, |spec| set(spec, number))?);
        print(&format!("{name} scaled to {number}\n"))
    })?;
    Ok(code.max(wait.with_each(client, &scaled)?))
}

/// Sets the number of tasks of a service.
pub(crate) fn set(spec: &mut ServiceSpec, number: u64) -> Result<(), Failure> {
    match spec
        .mode
        .get_or_insert(ServiceMode::Replicated(model::Replicated::default()))
    {
        ServiceMode::Replicated(mode) => mode.replicas = number,
        ServiceMode::ReplicatedJob(mode) => mode.completions = number,
        ServiceMode::Global(_) | ServiceMode::GlobalJob(_) => {
            return Err(Failure::new(format!(
                "{} is a global service and always has one task per node",
                spec.name
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_are_read() {
        fn check(text: &str, expected: Option<(&str, u64)>) {
            let read = target(text).ok();
            let read = read.as_ref().map(|(name, number)| (name.as_str(), *number));
            assert_eq!(read, expected, "{text}");
        }
        check("web=3", Some(("web", 3)));
        check("web=0", Some(("web", 0)));
        check("web", None);
        check("=3", None);
        check("web=-1", None);
        check("web=many", None);
    }

    #[test]
    fn a_global_service_has_no_number() {
        let mut spec = ServiceSpec {
            mode: Some(ServiceMode::Global(model::Global {})),
            ..ServiceSpec::default()
        };
        assert!(set(&mut spec, 3).is_err());
        spec.mode = None;
        assert!(set(&mut spec, 3).is_ok());
        assert_eq!(
            spec.mode,
            Some(ServiceMode::Replicated(model::Replicated { replicas: 3 }))
        );
    }
}
