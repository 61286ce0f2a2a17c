//! Which lab a verb works on.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;

use ::lab::{DEFAULT_NAME, DEFAULT_ROOT, Error, Lab, Labs};

use crate::failure::{Failure, Outcome, for_each, print};

/// Options that choose a lab.
#[derive(Debug, clap::Args)]
pub(super) struct LabArgs {
    /// Use the lab with this name
    #[arg(long, value_name = "NAME", default_value = DEFAULT_NAME)]
    pub(super) name: String,
    /// Keep labs in this directory
    #[arg(
        long,
        env = "MINI_LAB_ROOT",
        hide_env_values = true,
        value_name = "DIR",
        default_value = DEFAULT_ROOT
    )]
    root: PathBuf,
}

impl LabArgs {
    /// All labs of the root. Their hosts are held by this program's `internal lab-host`.
    pub(super) fn labs(&self) -> Result<Labs, Failure> {
        let own = std::env::current_exe()?;
        let command: [OsString; 3] = [own.into(), "internal".into(), "lab-host".into()];
        Ok(Labs::new(&self.root, command.into())?)
    }

    /// The lab, which is up.
    pub(super) fn lab(&self) -> Result<Lab, Failure> {
        Ok(self.labs()?.open(&self.name)?)
    }
}

/// Calls `each` for every node and prints the names of successful ones.
pub(super) fn for_nodes(
    lab: &LabArgs,
    nodes: &[String],
    each: impl Fn(&Lab, &str) -> ::lab::Result<()>,
) -> Outcome {
    let lab = lab.lab()?;
    for_each(nodes, |node| {
        each(&lab, node)?;
        print(&format!("{node}\n"))
    })
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::System { source, .. } if source.kind() == io::ErrorKind::BrokenPipe => {
                Failure::from(source)
            }
            other => Failure::of(&other),
        }
    }
}
