//! One result of the rules.

use diagnosis::{Advice, Kind, Problem, Subject};
use jiff::Timestamp;

use super::visitors::BadRequests;
use crate::query::Query;
use crate::reply::Reply;

/// A [`Problem`] that has no subject yet, because the history knows only names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub(super) kind: Kind,
    pub(super) cause: String,
    pub(super) advice: String,
    /// The requests that make it a problem, if it is one of a site.
    pub(super) requests: Option<BadRequests>,
}

impl Finding {
    /// Returns the query for [`Finding::check_visitors`]; `None` if there is nothing to check.
    pub fn visitors_query(&self) -> Option<Query> {
        self.requests.as_ref().map(BadRequests::query)
    }

    /// Turns the problem of a site into a notice if a single visitor has caused it.
    pub fn check_visitors(&mut self, reply: &Reply) {
        if let Some(requests) = self.requests.take()
            && requests.are_from_one_visitor(reply)
        {
            self.kind = Kind::Incident;
            self.cause += "; these requests came mostly from one address";
        }
    }

    /// Returns its entry for the list of problems.
    pub fn about(&self, subject: Subject) -> Problem {
        let advice = self.advice.replace(char::is_control, " ");
        Problem::new(subject, self.kind, &self.cause).with_advice(Advice::text(advice))
    }
}

/// Formats a time of the last 24 hours. Readers of an alert may be anywhere, so it names its zone.
pub(super) fn clock(time: Timestamp, now: Timestamp) -> String {
    let day = |time: Timestamp| time.as_second().div_euclid(86_400);
    let yesterday = if day(time) < day(now) {
        " yesterday"
    } else {
        ""
    };
    format!("{} UTC{yesterday}", time.strftime("%H:%M"))
}

/// Formats the time between two instants, such as `3m`.
pub(super) fn between(start: Timestamp, end: Timestamp) -> String {
    spec::duration::rough(spec::Timestamp::from(end) - spec::Timestamp::from(start))
}

/// Quotes the name of a site or a service for a shell.
pub(super) fn quoted(name: &str) -> String {
    spec::shell_words::join(&[name.to_owned()])
}
