//! The note below a list that says which of its services show a maintenance page.

use console::print_stderr;
use diagnosis::maintenance::{Origin, notice};
use diagnosis::{Object, Subject};
use model::{STACK_LABEL, Service, http};

use crate::output::one_line;

/// Prints a note for each of these services of a cluster that is in maintenance.
pub(crate) fn note_services<'a>(services: impl IntoIterator<Item = &'a Service>) {
    for service in services {
        let spec = &service.spec;
        if http::has_maintenance_page(&spec.labels) {
            note(&spec.name, Origin::Option);
        } else if service.maintenance.is_some() {
            let stack = spec.labels.get(STACK_LABEL).unwrap_or(&spec.name);
            note(&spec.name, Origin::Command(stack));
        }
    }
}

/// Prints the note for one service.
fn note(service: &str, origin: Origin<'_>) {
    let subject = Subject::Service(Object::new(service, service));
    let text = format!("{service} {}", notice(subject, origin));
    print_stderr(&format!("{}\n", one_line(&text)));
}
