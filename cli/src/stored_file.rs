//! What configs and secrets have in common: a name, labels, and content that is not shown in lists.

use std::fs::File;
use std::io::{Read, stdin};

use console::order::natural;
use docker_objects::file::{FILTERS, File as StoredFile};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::failure::{Failure, Outcome, print};
use crate::output::age::ago;
use crate::output::filter::{parse_all, passes};
use crate::output::format::{Columns, listing};
use crate::output::joined;

const COLUMNS: Columns = Columns {
    all: &[
        ("ID", "ID"),
        ("Name", "NAME"),
        ("CreatedAt", "CREATED"),
        ("UpdatedAt", "UPDATED"),
        ("Labels", "LABELS"),
    ],
    shown: &["ID", "Name", "CreatedAt", "UpdatedAt"],
};

/// Prints those that match the filters, by name; with `quiet` only their IDs.
pub(crate) fn list<T: Into<StoredFile>>(
    filter: &[String],
    quiet: bool,
    format: Option<&str>,
    fetch: impl FnOnce() -> Result<Vec<T>, Failure>,
) -> Outcome {
    let filters = parse_all(filter, FILTERS)?;
    let mut files: Vec<StoredFile> = fetch()?.into_iter().map(Into::into).collect();
    files.sort_by_cached_key(|file| natural(&file.name));
    files.retain(|file| passes(&filters, |key, value| file.matches(key, value)));
    if quiet {
        for file in files {
            print(&format!("{}\n", file.id))?;
        }
        return Ok(0);
    }
    let now = Timestamp::now();
    let when = |time| ago(Timestamp::from(time), now);
    let rows: Vec<Value> = files
        .iter()
        .map(|file| {
            json!({
                "ID": file.id,
                "Name": file.name,
                "CreatedAt": when(file.meta.created_at),
                "UpdatedAt": when(file.meta.updated_at),
                "Labels": joined(&file.labels),
            })
        })
        .collect();
    print(&listing(&rows, &COLUMNS, format)?)?;
    Ok(0)
}

/// The file's content, or standard input for `-`: at most that many bytes.
pub(crate) fn read_file(path: &str, limit: u64) -> Result<Vec<u8>, Failure> {
    let mut data = Vec::new();
    let read = match path {
        "-" => stdin().lock().take(limit).read_to_end(&mut data),
        path => File::open(path).and_then(|file| file.take(limit).read_to_end(&mut data)),
    };
    read.map_err(|error| Failure::new(format!("read {path}: {error}")))?;
    Ok(data)
}
