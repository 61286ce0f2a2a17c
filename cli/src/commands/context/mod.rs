//! `minictl context ...`: named daemons. All verbs are here, because they are small and use one
//! file.

use std::path::PathBuf;

use clap::Subcommand;
use client::saved::{Contexts, DEFAULT, SavedContext};
use client::{Endpoint, variable};
use console::warn;
use serde_json::{Value, json};

use crate::failure::{Failure, Outcome, for_each, print};
use crate::output::format::{Columns, listing};

mod create;

const COLUMNS: Columns = Columns {
    all: &[
        ("Name", "NAME"),
        ("Description", "DESCRIPTION"),
        ("Endpoint", "ENDPOINT"),
    ],
    shown: &["Name", "Description", "Endpoint"],
};

/// Manage contexts
#[derive(Debug, Subcommand)]
pub(crate) enum ContextCommand {
    Create(create::Args),
    /// List contexts; a star marks the current one
    #[command(visible_alias = "list")]
    #[command(after_help = "Example: minictl context ls")]
    Ls {
        /// Format the output: table, json, or a template such as '{{.Name}}'
        #[arg(long, value_name = "FORMAT")]
        format: Option<String>,
    },
    /// Set the current context; 'default' is the daemon of this host
    #[command(after_help = "\
With an ssh:// context, commands such as run and up act on that host. Add --context default for this one.

Example: minictl context use production")]
    Use {
        /// Name of the context
        name: String,
    },
    /// Print the name of the current context
    #[command(after_help = "Example: minictl context show")]
    Show,
    /// Show details of a context
    #[command(after_help = "Example: minictl context inspect production")]
    Inspect {
        /// Name of the context
        name: String,
    },
    /// Remove contexts
    #[command(visible_alias = "remove")]
    #[command(after_help = "Example: minictl context rm production")]
    Rm {
        /// Remove even the current context; commands then act on this host
        #[arg(short, long)]
        force: bool,
        /// Names of the contexts
        #[arg(required = true)]
        names: Vec<String>,
    },
}

pub(crate) fn perform(command: ContextCommand) -> Outcome {
    let mut contexts = Contexts::load()?;
    let current = contexts
        .current
        .clone()
        .unwrap_or_else(|| DEFAULT.to_owned());
    if matches!(
        command,
        ContextCommand::Ls { .. } | ContextCommand::Use { .. } | ContextCommand::Show
    ) {
        warn_if_overridden();
    }
    match command {
        ContextCommand::Create(args) => return create::create(args, contexts),
        ContextCommand::Ls { format } => {
            let here = (
                DEFAULT.to_owned(),
                SavedContext {
                    host: "this host".to_owned(),
                    description: String::new(),
                    tls: None,
                    cluster: None,
                },
            );
            let all = std::iter::once(here).chain(contexts.contexts);
            let rows: Vec<Value> = all
                .map(|(name, saved)| row(&name, &saved, name == current))
                .collect();
            print(&listing(&rows, &COLUMNS, format.as_deref())?)?;
        }
        ContextCommand::Use { name } => {
            if name != DEFAULT {
                contexts.get(&name)?;
            }
            contexts.current = Some(name.clone()).filter(|name| name != DEFAULT);
            contexts.save()?;
            print(&format!("{name}\n"))?;
        }
        ContextCommand::Show => print(&format!("{current}\n"))?,
        ContextCommand::Inspect { name } => {
            let text =
                serde_json::to_string_pretty(contexts.get(&name)?).map_err(std::io::Error::from)?;
            print(&format!("{text}\n"))?;
        }
        ContextCommand::Rm { force, names } => {
            return for_each(&names, |name| {
                contexts.get(name)?;
                if contexts.current.as_deref() == Some(name) {
                    if !force {
                        return Err(Failure::new(format!(
                            "{name} is the current context, so later commands would act on this host; run `minictl context use default` first, or add --force"
                        )));
                    }
                    contexts.current = None;
                }
                contexts.contexts.remove(name);
                contexts.save()?;
                print(&format!("{name}\n"))
            });
        }
    }
    Ok(0)
}

fn warn_if_overridden() {
    let mut names = ["MINI_HOST", "MINI_CONTEXT"].into_iter();
    if let Some((name, value)) = names.find_map(|name| Some((name, variable(name)?))) {
        warn(&format!("{name}={value} overrides the current context"));
    }
}

fn row(name: &str, saved: &SavedContext, current: bool) -> Value {
    let name = if current {
        format!("{name} *")
    } else {
        name.to_owned()
    };
    json!({ "Name": name, "Description": saved.description, "Endpoint": saved.host })
}

/// The absolute path of a file that must exist.
fn existing(path: PathBuf) -> Result<PathBuf, Failure> {
    path.canonicalize()
        .map_err(|error| Failure::new(format!("{}: {error}", path.display())))
}

/// Whether an endpoint can be read.
fn check(saved: &SavedContext) -> Result<(), Failure> {
    Endpoint::from_saved(saved)?;
    Ok(())
}
