//! Which events are shown: `--filter`, `--since` and `--until`. Pure.

use engine::docker::event;
use jiff::{Timestamp, ZonedDateTime};
use serde_json::Value;

use crate::failure::Failure;
use crate::output::age::parse_moment;
use crate::output::filter::{Filter, parse_all, passes};

const LOCAL_TYPES: [&str; 4] = ["container", "image", "network", "volume"];
const SWARM_TYPES: [&str; 8] = [
    "cluster", "node", "service", "stack", "task", "secret", "config", "network",
];
/// Smaller numbers after `--since` are versions of the cluster's state. As seconds since 1970, this
/// is in 2001.
const FIRST_UNIX_TIME: u64 = 1_000_000_000;

/// Where an event comes from, in Docker's words.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// This host.
    Local,
    /// The cluster.
    Swarm,
}

/// The events that were asked for.
#[derive(Debug)]
pub(super) struct Selection {
    filters: Vec<Filter>,
    pub(super) since: Option<Timestamp>,
    pub(super) until: Option<Timestamp>,
    /// The version of the cluster's state after which its events are shown.
    pub(super) version: Option<u64>,
}

impl Selection {
    pub(super) fn parse(
        filters: &[String],
        since: Option<&str>,
        until: Option<&str>,
        now: &ZonedDateTime,
    ) -> Result<Selection, Failure> {
        let moment = |text: Option<&str>| text.map(|text| parse_moment(text, now)).transpose();
        let number = since.and_then(|text| text.parse().ok());
        let selection = Selection {
            filters: parse_all(filters, &event::FILTERS)?,
            since: moment(since)?,
            until: moment(until)?,
            version: number.filter(|number| (1..FIRST_UNIX_TIME).contains(number)),
        };
        if !selection.admits(Scope::Local) && !selection.admits(Scope::Swarm) {
            return Err(Failure::new(format!(
                "no event can match these filters: scope=local has the types {}; scope=swarm has {}",
                LOCAL_TYPES.join(", "),
                SWARM_TYPES.join(", ")
            )));
        }
        match selection.since.zip(selection.until) {
            Some((since, until)) if since > until => {
                Err(Failure::new("--since is later than --until"))
            }
            _ => Ok(selection),
        }
    }

    /// Whether events of this scope can match the filters.
    pub(super) fn admits(&self, scope: Scope) -> bool {
        let (name, types) = match scope {
            Scope::Local => ("local", &LOCAL_TYPES[..]),
            Scope::Swarm => ("swarm", &SWARM_TYPES[..]),
        };
        passes(&self.filters, |key, value| match key {
            "scope" => value == name,
            "type" => types.contains(&value),
            "event" | "name" | "label" => true,
            kind => types.contains(&kind),
        })
    }

    pub(super) fn includes(&self, time: Timestamp) -> bool {
        self.since.is_none_or(|since| since <= time) && self.until.is_none_or(|until| time <= until)
    }

    /// Whether an event matches the filters. `event` has the fields for templates.
    pub(super) fn matches(&self, event: &Value) -> bool {
        event::matches(&self.filters, event)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parse(filters: &str, since: Option<&str>) -> Result<Selection, String> {
        let filters: Vec<String> = filters.split_whitespace().map(str::to_owned).collect();
        Selection::parse(&filters, since, None, &ZonedDateTime::default())
            .map_err(Failure::into_message)
    }

    #[test]
    fn filters_choose_events() {
        let event = json!({
            "Type": "container", "Action": "health_status: healthy", "Scope": "local", "ID": "4f2a", "Name": "web", "From": "nginx:1.27",
            "Actor": { "Attributes": { "tier": "front" } },
        });
        let check = |filters: &str, expected: bool| {
            let selection = parse(filters, None).unwrap();
            assert_eq!(selection.matches(&event), expected, "{filters}");
        };
        check("container=web scope=local", true);
        check("container=4f container=db", true);
        check("container=we", false);
        check("volume=web", false);
        check("event=health_status", true);
        check("event=health", false);
        check("image=nginx", true);
        check("image=nginx:1", false);
        check("label=tier label=tier=front", true);
        check("label=tier=back", false);
    }

    #[test]
    fn filters_choose_the_sources() {
        fn check(filters: &str, expected: Option<[bool; 2]>) {
            let admitted = |selection: Selection| {
                [Scope::Local, Scope::Swarm].map(|scope| selection.admits(scope))
            };
            assert_eq!(
                parse(filters, None).ok().map(admitted),
                expected,
                "{filters}"
            );
        }
        check("event=create type=network", Some([true, true]));
        check("type=task type=image", Some([true, true]));
        check("container=web", Some([true, false]));
        check("scope=swarm", Some([false, true]));
        check("type=containers", None);
        check("type=task scope=local", None);
    }

    #[test]
    fn a_small_number_is_a_version() {
        let version = |since| parse("", Some(since)).unwrap().version;
        let found = ["1200", "1767323045", "10m", "0"].map(version);
        assert_eq!(found, [Some(1200), None, None, None]);
    }
}
