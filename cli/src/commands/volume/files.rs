//! `minictl volume files`.

use std::path::{Path, PathBuf};

use backup::Entry;
use console::instant::time;
use serde_json::{Value, json};
use spec::Timestamp;
use spec::units::decimal;

use crate::arguments::volume::backups::FilesArgs;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::{Columns, listing};

const COLUMNS: Columns = Columns {
    all: &[
        ("Type", "TYPE"),
        ("Mode", "MODE"),
        ("Owner", "OWNER"),
        ("Size", "SIZE"),
        ("Bytes", "BYTES"),
        ("Modified", "MODIFIED"),
        ("Path", "PATH"),
    ],
    shown: &["Type", "Mode", "Owner", "Size", "Modified", "Path"],
};

pub(crate) fn list(args: &FilesArgs, invocation: &Invocation) -> Outcome {
    let browser = args
        .repository
        .browse(&args.volume, &args.choice, invocation)?;
    let entries = browser.list(&in_volume(&args.path));
    let entries = entries.map_err(|error| Failure::of(&error))?;
    let rows: Vec<Value> = entries.iter().map(row).collect();
    print(&listing(&rows, &COLUMNS, args.format.as_deref())?)?;
    Ok(0)
}

/// Returns a path relative to the top of the volume, without `.` and `..`.
pub(super) fn in_volume(path: &Path) -> PathBuf {
    let absolute = spec::mount::normal(&Path::new("/").join(path));
    absolute.components().skip(1).collect()
}

fn row(entry: &Entry) -> Value {
    let attributes = &entry.attributes;
    json!({
        "Type": entry.kind,
        "Mode": format!("{:04o}", attributes.mode),
        "Owner": format!("{}:{}", attributes.uid, attributes.gid),
        "Size": decimal(entry.bytes),
        "Bytes": entry.bytes,
        "Modified": time(Timestamp::from_secs(attributes.modified.0)),
        // The names come from a container, and may contain control characters.
        "Path": format!("/{}", entry.path.display()).replace(char::is_control, "?"),
    })
}
