//! `minictl search`: finds repositories at a registry.

use engine::Repository;
use serde_json::{Value, json};

use crate::arguments::image::store::SearchArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::{Columns, listing};
use crate::output::{ellipsis, filter, one_line};

const COLUMNS: Columns = Columns {
    all: &[
        ("Name", "NAME"),
        ("Description", "DESCRIPTION"),
        ("StarCount", "STARS"),
        ("IsOfficial", "OFFICIAL"),
    ],
    shown: &["Name", "Description", "StarCount", "IsOfficial"],
};

/// How many characters of a description are shown.
const DESCRIPTION_WIDTH: usize = 45;

pub(crate) fn search(args: &SearchArgs, invocation: &Invocation) -> Outcome {
    let mut stars = 0;
    let mut official = None;
    for filter in filter::parse_all(&args.filters, &["stars", "is-official"])? {
        let invalid = |hint| format!("invalid filter {}={}: use {hint}", filter.key, filter.value);
        match filter.key.as_str() {
            "stars" => stars = filter.value.parse().map_err(|_| invalid("a number"))?,
            _ => {
                official = Some(
                    filter
                        .value
                        .parse::<bool>()
                        .map_err(|_| invalid("true or false"))?,
                )
            }
        }
    }
    let found = engine::search(
        &args.term,
        args.limit.into(),
        &invocation.registry_options()?,
    );
    let rows: Vec<Value> = found
        .map_err(|error| Failure::of(&error))?
        .iter()
        .filter(|found| {
            found.stars >= stars && official.is_none_or(|wanted| wanted == found.is_official)
        })
        .map(|found| row(found, args.no_trunc))
        .collect();
    print(&listing(&rows, &COLUMNS, args.format.as_deref())?)?;
    Ok(0)
}

fn row(repository: &Repository, full: bool) -> Value {
    let description = one_line(repository.description.as_deref().unwrap_or_default());
    json!({
        "Name": one_line(&repository.name),
        "Description": ellipsis(&description, if full { usize::MAX } else { DESCRIPTION_WIDTH }),
        "StarCount": repository.stars.to_string(),
        "IsOfficial": if repository.is_official { "[OK]" } else { "" },
    })
}
