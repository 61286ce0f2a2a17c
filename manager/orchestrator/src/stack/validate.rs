//! Checks the names and ports of a stack before it is deployed.

use std::collections::{BTreeMap, BTreeSet};

use model::{DataWarnings, StackSpec};
use store::{Change, View};

use super::StackError;
use crate::{allocator, data, volumes};

/// Refuses a new stack with the name of a project that a node runs by itself.
pub(super) fn check_no_project(view: &View, name: &str) -> Result<(), StackError> {
    for node in view.nodes().iter() {
        let mut projects = node.storage.iter().flat_map(|storage| &storage.projects);
        if node.status.gets_traffic() && projects.any(|project| project == name) {
            return Err(StackError::IsProject {
                name: name.to_owned(),
                node: node.description.hostname.clone(),
            });
        }
    }
    Ok(())
}

/// Refuses a deployment with these `changes` if nobody would read its warnings about data. Data
/// that is only left behind is no reason: it stays, and `doctor` names it.
pub(super) fn check_unwatched(
    view: &View,
    spec: &StackSpec,
    changes: &[Change],
) -> Result<(), StackError> {
    if spec.data_warnings() != DataWarnings::Refused {
        return Ok(());
    }

    let mut warnings = match view.stacks().named(&spec.name) {
        Some(stack) => data::replaced_by_empty(view, &stack.id, spec),
        None => data::renamed_volumes(view, spec),
    };
    warnings.extend(data::unshared_folders(view, spec));
    warnings.extend(volumes::ended_protection(view, changes));

    if warnings.is_empty() {
        return Ok(());
    }
    Err(StackError::Unwatched {
        stack: spec.name.clone(),
        warnings,
    })
}

/// Refuses an invalid name for a stack, and one that overlaps with the stack of a deploy key.
pub(crate) fn check_name(view: &View, name: &str) -> Result<(), StackError> {
    check_overlap(name, view.deploy_keys().iter().flat_map(|key| &key.stacks))?;
    let is_inner = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_');
    let begins = name.starts_with(|first: char| first.is_ascii_alphanumeric());
    if begins && name.chars().all(is_inner) && name.len() <= 63 {
        Ok(())
    } else {
        Err(StackError::Name(name.to_owned()))
    }
}

/// Checks that no two objects of one kind have the same name.
pub(super) fn check_names(spec: &StackSpec) -> Result<(), StackError> {
    let mut seen = BTreeSet::new();
    let services = spec
        .services
        .iter()
        .map(|service| ("service", &service.name));
    let networks = spec
        .networks
        .iter()
        .map(|network| ("network", &network.name));
    let secrets = spec.secrets.iter().map(|secret| ("secret", &secret.name));
    let configs = spec.configs.iter().map(|config| ("config", &config.name));

    for (noun, name) in services.chain(networks).chain(secrets).chain(configs) {
        if !seen.insert((noun, name)) {
            return Err(StackError::Twice {
                noun,
                name: name.clone(),
            });
        }
    }
    Ok(())
}

/// Checks that no two services publish the same port on every node, except for HTTP.
pub(super) fn check_ports(spec: &StackSpec) -> Result<(), StackError> {
    let mut taken = BTreeMap::<(i32, u32), (&str, bool)>::new();
    for service in &spec.services {
        let ports = service.endpoint.ports.iter();
        for port in ports.filter(|port| allocator::is_published(port) && port.published != 0) {
            let shares = allocator::is_shareable(port);

            let known = taken.insert(
                (port.protocol, port.published),
                (service.name.as_str(), shares),
            );
            if let Some((other, other_shares)) = known
                && other != service.name
                && !(shares && other_shares)
            {
                return Err(StackError::Service(format!(
                    "services `{other}` and `{}` both publish port {}: choose another port for one of them",
                    service.name, port.published
                )));
            }
        }
    }
    Ok(())
}

/// Refuses names such as `shop` and `shop_eu`: both stacks could have a volume `shop_eu_data`.
pub(crate) fn check_overlap<'a>(
    name: &str,
    mut others: impl Iterator<Item = &'a String>,
) -> Result<(), StackError> {
    let extends = |long: &str, short: &str| long.starts_with(&format!("{short}_"));
    match others.find(|other| extends(name, other) || extends(other, name)) {
        Some(other) => Err(StackError::Overlap(name.to_owned(), other.clone())),
        None => Ok(()),
    }
}
