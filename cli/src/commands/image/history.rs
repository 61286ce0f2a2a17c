//! `minictl history`: the steps that an image was built with.

use engine::HistoryEntry;
use jiff::Timestamp;
use serde_json::{Value, json};
use spec::units::decimal;

use crate::arguments::image::store::HistoryArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::{Columns, listing};
use crate::output::{age, ellipsis, one_line, short_id};

const COLUMNS: Columns = Columns {
    all: &[
        ("ID", "IMAGE"),
        ("CreatedSince", "CREATED"),
        ("CreatedAt", "CREATED AT"),
        ("CreatedBy", "CREATED BY"),
        ("Size", "SIZE"),
        ("Comment", "COMMENT"),
    ],
    shown: &["ID", "CreatedSince", "CreatedBy", "Size", "Comment"],
};

/// How many characters of a command are shown.
const COMMAND_WIDTH: usize = 45;

/// Prints a row for each step, the last one first.
pub(crate) fn history(args: &HistoryArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    let image = engine.images().get(&args.image)?;
    let steps = engine.images().history(&image)?;
    let id = image.id.to_string();
    // Only the last step is an image of its own.
    let ids = std::iter::once(short_id(&id, args.no_trunc)).chain(std::iter::repeat("<missing>"));
    let now = Timestamp::now();
    let rows: Vec<Value> = steps
        .iter()
        .zip(ids)
        .map(|(step, id)| row(id, step, args, now))
        .collect();
    let format = args.format.as_deref().or(args.quiet.then_some("{{.ID}}"));
    print(&listing(&rows, &COLUMNS, format)?)?;
    Ok(0)
}

fn row(id: &str, step: &HistoryEntry, args: &HistoryArgs, now: Timestamp) -> Value {
    let created = step.created;
    let size = step.size;
    let created_at = created.map_or_else(|| "N/A".to_owned(), |then| format!("{then:.0}"));
    json!({
        "ID": id,
        "CreatedSince": created.filter(|_| args.human).map_or_else(|| created_at.clone(), |then| age::ago(then, now)),
        "CreatedAt": created_at,
        "CreatedBy": ellipsis(&one_line(&step.created_by), if args.no_trunc { usize::MAX } else { COMMAND_WIDTH }),
        "Size": if args.human { decimal(size) } else { size.to_string() },
        "Comment": one_line(&step.comment),
    })
}
