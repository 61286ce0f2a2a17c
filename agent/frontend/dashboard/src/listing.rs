//! The tables that a viewer opens on demand. Each is made from the output of a `minictl` command,
//! of which only chosen fields are passed on. Pure.

use api::overview::Subject;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::board::Objects;
use crate::error::{Error, Result};
use crate::text::printable;

const MAX_ROWS: usize = 500;
const HIDDEN: &str = "(hidden)";

/// A table that can be asked for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "of", rename_all = "snake_case")]
pub enum Listing {
    /// Past events, the newest first.
    Events {
        /// How far to go back.
        hours: u16,
        /// The text that an event must contain to be listed, in upper or lower case.
        search: String,
    },
    /// The networks.
    Networks,
    /// The names of a cluster's secrets.
    Secrets,
    /// All settings of a service or a container.
    Configuration {
        /// A service of a cluster, or a container of a host.
        subject: Subject,
    },
}

/// The content of a [`Listing`].
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Table {
    /// The headings. `Time` is in milliseconds since 1970 (UTC).
    pub columns: Vec<&'static str>,
    /// The rows of the table, at most 500.
    pub rows: Vec<Vec<String>>,
    /// What is missing, and why.
    pub note: String,
}

impl Listing {
    /// The arguments of `minictl`, which prints JSON on each line. No text of the viewer gets into
    /// them, except an ID that is on the board.
    pub(crate) fn arguments(&self, objects: &Objects) -> Result<Vec<String>> {
        let command = match self {
            Listing::Events { hours, .. } => {
                let scope = if objects.is_host() { "local" } else { "swarm" };
                &format!("events --since {hours}h --until 0s --filter scope={scope}")
            }
            Listing::Networks => "network ls",
            Listing::Secrets => "secret ls",
            Listing::Configuration { subject } => &match subject {
                Subject::Service(id)
                    if !objects.is_local(subject) && objects.services.contains_key(id) =>
                {
                    format!("service inspect {id}")
                }
                Subject::Task(id)
                    if objects.is_local(subject) && objects.tasks.contains_key(id) =>
                {
                    format!("container inspect {id}")
                }
                _ => return Err(Error::Gone),
            },
        };
        // Unlike `json`, this template gives the events of hosts and clusters the same fields.
        let words = command.split(' ').chain(["--format", "{{json $}}"]);
        Ok(words.map(str::to_owned).collect())
    }

    /// Reads the output and the warnings of that command. The values of labels are only for viewers
    /// who `may_act`.
    pub(crate) fn table(&self, output: &str, mut note: String, may_act: bool) -> Result<Table> {
        let columns = match self {
            Listing::Events { .. } => vec!["Time", "Type", "Action", "Name", "Detail", "By"],
            Listing::Networks => vec!["Name", "Driver", "Scope", "Subnet", "Internal"],
            Listing::Secrets => vec!["Name", "Created", "Updated"],
            Listing::Configuration { .. } => vec!["Setting", "Value"],
        };
        let mut lines = output.lines().collect::<Vec<_>>();
        let mut wanted = String::new();
        if let Listing::Events { search, .. } = self {
            lines.reverse();
            wanted = search.to_lowercase();
        }
        let mut rows = Vec::new();
        for line in lines {
            let object: Value = serde_json::from_str(line).map_err(Error::Output)?;
            if let Listing::Configuration { .. } = self {
                for part in ["Spec", "Config", "HostConfig"] {
                    flatten(&[], &object[part], may_act, &mut rows);
                }
            } else {
                let row: Vec<_> = columns
                    .iter()
                    .map(|column| printable(&cell(&object, column)))
                    .collect();
                rows.extend(
                    row.join(" ")
                        .to_lowercase()
                        .contains(&wanted)
                        .then_some(row),
                );
            }
            if rows.len() > MAX_ROWS {
                rows.truncate(MAX_ROWS);
                note = format!("Only the first {MAX_ROWS} rows are shown. {note}");
                break;
            }
        }
        Ok(Table {
            columns,
            rows,
            note,
        })
    }
}

fn cell(object: &Value, column: &str) -> String {
    match (column, &object["Actor"]["Attributes"]["exitCode"]) {
        ("Time", _) => (object["TimeNano"].as_i64().unwrap_or(0) / 1_000_000).to_string(),
        ("Created" | "Updated", _) => text(&object[format!("{column}At")]),
        ("Detail", Value::String(code)) => format!("exit code {code}"),
        // The command of an exec follows the colon, and may contain a password.
        ("Action", _) if text(&object[column]).starts_with("exec_") => text(&object[column])
            .chars()
            .take_while(|character| *character != ':')
            .collect(),
        _ => text(&object[column]),
    }
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Adds a row for each setting that is not empty. Variables and the options of drivers may be
/// secret whatever their names are, so only their names are shown.
fn flatten(path: &[&str], value: &Value, may_act: bool, rows: &mut Vec<Vec<String>>) {
    let mut below =
        |name: &str, value: &Value| flatten(&[path, &[name]].concat(), value, may_act, rows);
    let shown = match (path, value) {
        (_, Value::Object(fields)) => {
            return fields.iter().for_each(|(name, value)| below(name, value));
        }
        ([.., "Env"], Value::Array(variables)) => {
            let names = variables
                .iter()
                .filter_map(|variable| variable.as_str()?.split('=').next());
            return names.for_each(|name| below(name, &HIDDEN.into()));
        }
        (_, Value::Array(items)) if items.iter().all(Value::is_object) => {
            return (1..)
                .zip(items)
                .for_each(|(number, item)| below(&number.to_string(), item));
        }
        ([.., "Options" | "LogOptions" | "Config", _], _) => HIDDEN.to_owned(),
        ([.., "Labels", _], _) if !may_act => HIDDEN.to_owned(),
        _ => text(value),
    };
    if !shown.is_empty() {
        rows.push(vec![printable(&path.join(".")), printable(&shown)]);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_configuration_has_no_values_that_may_be_secret() {
        let listing = Listing::Configuration {
            subject: Subject::Service("--help".to_owned()),
        };
        assert!(listing.arguments(&Objects::default()).is_err());
        let check = |spec: Value, may_act, expected: &str| {
            let output = json!({ "Spec": spec, "PreviousSpec": { "User": "old" } }).to_string();
            let table = listing.table(&output, String::new(), may_act).unwrap();
            assert_eq!(table.rows.concat().join(" "), expected);
        };
        check(json!({ "Args": ["a"], "Dir": "" }), false, r#"Args ["a"]"#);
        check(json!({ "Env": ["URL=a=b"] }), true, "Env.URL (hidden)");
        check(json!({ "Labels": { "a": "b" } }), true, "Labels.a b");
        check(
            json!({ "Labels": { "a": "b" } }),
            false,
            "Labels.a (hidden)",
        );
        check(
            json!({ "Mounts": [{ "Options": { "o": "password=x" } }] }),
            true,
            "Mounts.1.Options.o (hidden)",
        );
    }

    #[test]
    fn the_newest_events_are_shown_and_a_search_finds_only_what_is_shown() {
        let event =
            |number| json!({ "Name": format!("web{number}"), "Action": "exec_start: hunter2" });
        let output = (0..600)
            .map(|number| event(number).to_string())
            .collect::<Vec<_>>()
            .join("\n");
        let table = |search: &str| {
            let listing = Listing::Events {
                hours: 1,
                search: search.to_owned(),
            };
            listing.table(&output, String::new(), true).unwrap()
        };
        assert_eq!(table("").rows[0][2..4], ["exec_start", "web599"]);
        assert!(table("").note.contains("500 rows"));
        assert_eq!(
            ["", "WEB0", "hunter2"].map(|search| table(search).rows.len()),
            [500, 1, 0]
        );
    }
}
