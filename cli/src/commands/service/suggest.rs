//! Advice for a verb of services that was given the name of a container.

use crate::failure::Failure;
use crate::invocation::Invocation;

/// Adds a suggestion to the error of a service command if a container of this host has the name.
/// `{}` in `instead` stands for the name.
pub(crate) fn suggest_container_command<'a>(
    invocation: &'a Invocation,
    name: &'a str,
    instead: &'static str,
) -> impl FnOnce(Failure) -> Failure + 'a {
    move |failure| {
        if failure.is_not_found()
            && invocation
                .this_host
                .is_some_and(|host| host.has_container(name, invocation))
        {
            let instead = instead.replace("{}", name);
            let advice = format!("{name} is a container of this host: use `minictl {instead}`");
            return failure.with_advice(&advice);
        }
        failure
    }
}
