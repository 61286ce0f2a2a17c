//! The notice for a site that shows its maintenance page.

use crate::{Advice, Kind, Problem, Subject};

/// The reason why a site shows its maintenance page.
#[derive(Clone, Copy, Debug)]
pub enum Origin<'a> {
    /// `minictl maintenance on` was typed for this application.
    Command(&'a str),
    /// The service has the option `maintenance`.
    Option,
}

/// Returns the notice for a service.
pub fn notice(subject: Subject, origin: Origin<'_>) -> Problem {
    let advice = match origin {
        Origin::Command(application) => Advice::run(
            "end it with {}",
            format!("minictl maintenance off -p {application}"),
        ),
        Origin::Option => Advice::text("to end it, remove `maintenance` from its site, and deploy"),
    };
    let cause = "is in maintenance, so its visitors get status 503";
    Problem::new(subject, Kind::Maintenance, cause).with_advice(advice)
}
