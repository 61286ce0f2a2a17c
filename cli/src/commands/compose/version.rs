//! `minictl compose version`.

use serde_json::json;

use crate::arguments::compose::information::VersionArgs;
use crate::failure::{Outcome, print};

pub(super) fn version(args: &VersionArgs) -> Outcome {
    let version = env!("CARGO_PKG_VERSION");
    print(&match args.format.as_str() {
        _ if args.short => format!("{version}\n"),
        "json" => format!("{}\n", json!({ "version": version })),
        _ => format!("minictl compose version {version}\n"),
    })?;
    Ok(0)
}
