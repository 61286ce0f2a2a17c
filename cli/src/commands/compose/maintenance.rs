//! `minictl maintenance on` and `off`.

use api::v1::SetMaintenanceRequest;
use model::Maintenance;
use model::http::{self, Site};

use super::application::{self, Application, IfMissing};
use super::replica::source_of;
use super::stack::Stack;
use crate::arguments::everyday::MaintenanceCommand;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;

/// A service that has sites.
struct Served {
    name: String,
    /// Its ID in the cluster.
    id: String,
    /// Whether its own options give it a maintenance page.
    has_own_page: bool,
}

pub(crate) fn perform(command: MaintenanceCommand, invocation: &Invocation) -> Outcome {
    let (mut sites, page) = match command {
        MaintenanceCommand::On { sites, page } => {
            let checked = Maintenance::new(page).map_err(|error| Failure::of(&error))?;
            (sites, Some(checked.page))
        }
        MaintenanceCommand::Off { sites } => (sites, None),
    };
    let source = source_of(&sites.application, &mut sites.services, invocation)?;
    let Application::Stack(stack) =
        application::find(&source, IfMissing::FindsNothing, invocation)?
    else {
        return Err(application::needs_stack("`maintenance`", &source));
    };

    let served = of_stack(&stack, &sites.services)?;
    check(&source.name()?, &sites.services, &served)?;

    let mut code = 0;
    for service in served {
        let late_nodes = set_in_cluster(&stack, &service, page.clone())?;

        let name = &service.name;
        if !late_nodes.is_empty() {
            code = Failure::new(format!(
                "the change for {name} is stored, but {}; run this command again to wait for that",
                late_nodes.join(", and ")
            ))
            .report();
        } else if page.is_some() {
            print(&format!("{name} is in maintenance\n"))?;
        } else if service.has_own_page {
            code = Failure::new(format!(
                "{name} stays in maintenance, because its site has the option `maintenance`; remove that, and run `minictl up -d`"
            ))
            .report();
        } else {
            print(&format!("{name} is out of maintenance\n"))?;
        }
    }
    Ok(code)
}

/// Fails unless each of the `named` services has a site, and at least one has.
fn check(application: &str, named: &[String], served: &[Served]) -> Result<(), Failure> {
    let is_served = |name: &&String| {
        let name = model::full_name(application, name);
        served.iter().any(|service| service.name == name)
    };
    let subject = match named.iter().find(|name| !is_served(name)) {
        Some(name) => format!("service {}", model::full_name(application, name)),
        None if served.is_empty() => application.to_owned(),
        None => return Ok(()),
    };
    Err(Failure::new(format!(
        "{subject} has no deployed site; a maintenance page needs `x-https`, or a port with `mode: http`"
    )))
}

fn of_stack(stack: &Stack, names: &[String]) -> Result<Vec<Served>, Failure> {
    let services = stack.services(names)?.into_iter();
    let with_sites = services.filter(|service| !Site::served(&service.spec).is_empty());

    let served = with_sites.map(|service| Served {
        name: service.spec.name.clone(),
        id: service.id.clone(),
        has_own_page: http::has_maintenance_page(&service.spec.labels),
    });
    Ok(served.collect())
}

/// Returns a sentence for each node that may not have applied it yet.
fn set_in_cluster(
    stack: &Stack,
    service: &Served,
    page: Option<String>,
) -> Result<Vec<String>, Failure> {
    let request = SetMaintenanceRequest {
        service: service.id.clone(),
        page,
    };
    Ok(stack.client().set_maintenance(request)?.warnings)
}
