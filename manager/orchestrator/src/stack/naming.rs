//! Ties the objects of a request to their stack.

use model::{STACK_LABEL, StackSpec};

use super::StackError;

/// Adds the stack's label to everything.
pub(super) fn labelled(spec: &StackSpec) -> StackSpec {
    let mut spec = spec.clone();
    let services = spec.services.iter_mut().map(|service| &mut service.labels);
    let networks = spec.networks.iter_mut().map(|network| &mut network.labels);
    let secrets = spec.secrets.iter_mut().map(|secret| &mut secret.labels);
    let configs = spec.configs.iter_mut().map(|config| &mut config.labels);

    for labels in services.chain(networks).chain(secrets).chain(configs) {
        labels.insert(STACK_LABEL.to_owned(), spec.name.clone());
    }
    spec
}

/// Gives the services in an error the names that the stack's file has for them.
pub(super) fn shortened(error: StackError, stack: &str) -> StackError {
    let short = |name: String| model::short_name(stack, &name).to_owned();
    match error {
        StackError::Cycle(path) => StackError::Cycle(path.into_iter().map(short).collect()),
        error => error,
    }
}
