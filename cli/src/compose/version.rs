//! `minictl compose version`.

use serde_json::json;

use crate::failure::{Outcome, print};

/// Show the version of minictl
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose version --short")]
pub(crate) struct Args {
    /// Print only the number
    #[arg(long)]
    short: bool,
    /// Format the output
    #[arg(short, long, value_parser = ["pretty", "json"], default_value = "pretty")]
    format: String,
}

pub(super) fn version(args: &Args) -> Outcome {
    let version = env!("CARGO_PKG_VERSION");
    print(&match args.format.as_str() {
        _ if args.short => format!("{version}\n"),
        "json" => format!("{}\n", json!({ "version": version })),
        _ => format!("minictl compose version {version}\n"),
    })?;
    Ok(0)
}
