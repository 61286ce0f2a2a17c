//! Options for the process.

use clap::Args;
use model::{CommandLine, ServiceSpec};
use spec::duration::milliseconds;
use spec::security::CapabilityName;
use spec::shell_words::split;

use super::super::lists::checked;
use crate::failure::Failure;

/// Flags about the process of a task.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Process")]
pub(crate) struct ProcessOptions {
    /// Override the entrypoint of the image; '' for none
    #[arg(long, value_name = "COMMAND")]
    entrypoint: Option<String>,
    /// Set the working directory
    #[arg(short, long, value_name = "DIR")]
    workdir: Option<String>,
    /// Run as this user: name or UID, optionally with :group or :GID
    #[arg(short, long, value_name = "USER[:GROUP]")]
    user: Option<String>,
    /// Set the host name; placeholders such as {{.Task.Slot}} are replaced
    #[arg(long, value_name = "NAME")]
    hostname: Option<String>,
    /// Run an init process that forwards signals and reaps processes
    #[arg(long, num_args = 0..=1, default_missing_value = "true", require_equals = true, value_name = "BOOL")]
    init: Option<bool>,
    /// Mount the root file system read-only
    #[arg(long, num_args = 0..=1, default_missing_value = "true", require_equals = true, value_name = "BOOL")]
    read_only: Option<bool>,
    /// Allocate a terminal
    #[arg(short, long, num_args = 0..=1, default_missing_value = "true", require_equals = true, value_name = "BOOL")]
    tty: Option<bool>,
    /// Wait this long after the stop signal before killing a task (default: 10s)
    #[arg(long, value_name = "DURATION", value_parser = milliseconds)]
    stop_grace_period: Option<u64>,
    /// Stop tasks with this signal
    #[arg(long, value_name = "SIGNAL")]
    stop_signal: Option<String>,
    /// Add a capability: NET_ADMIN, ALL
    #[arg(long = "cap-add", value_name = "CAPABILITY", value_parser = checked::<CapabilityName>)]
    cap_add: Vec<String>,
    /// Drop a capability: CHOWN, ALL
    #[arg(long = "cap-drop", value_name = "CAPABILITY", value_parser = checked::<CapabilityName>)]
    cap_drop: Vec<String>,
}

impl ProcessOptions {
    pub(super) fn apply(&self, spec: &mut ServiceSpec) -> Result<(), Failure> {
        let container = &mut spec.task.container;
        if let Some(line) = &self.entrypoint {
            container.entrypoint = Some(CommandLine {
                words: split(line)?,
            });
        }
        let texts = [
            (&self.workdir, &mut container.dir),
            (&self.user, &mut container.user),
            (&self.hostname, &mut container.hostname),
            (&self.stop_signal, &mut container.stop_signal),
        ];
        for (given, field) in texts {
            if let Some(given) = given {
                field.clone_from(given);
            }
        }
        let flags = [
            (self.init, &mut container.init),
            (self.read_only, &mut container.read_only),
            (self.tty, &mut container.tty),
        ];
        for (given, field) in flags {
            if let Some(given) = given {
                *field = given;
            }
        }
        if let Some(grace) = self.stop_grace_period {
            container.stop_grace_ms = Some(grace);
        }
        for capability in &self.cap_add {
            move_to(capability, &mut container.cap_drop, &mut container.cap_add);
        }
        for capability in &self.cap_drop {
            move_to(capability, &mut container.cap_add, &mut container.cap_drop);
        }
        Ok(())
    }
}

/// A capability that was taken away and is added again is as the engine has it, and the other way
/// round.
fn move_to(capability: &str, from: &mut Vec<String>, to: &mut Vec<String>) {
    let name = |text: &str| text.to_uppercase().trim_start_matches("CAP_").to_owned();
    let wanted = name(capability);
    let before = from.len();
    from.retain(|known| name(known) != wanted);
    if from.len() == before && !to.iter().any(|known| name(known) == wanted) {
        to.push(wanted);
    }
}
