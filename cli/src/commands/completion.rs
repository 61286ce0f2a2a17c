//! `minictl completion`: what a shell has to know to complete command lines.

use clap::CommandFactory;
use clap_complete::Shell;

use crate::command_line::CommandLine;
use crate::failure::{Outcome, print};

/// Generate the autocompletion script for a shell
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The Debian package installs the scripts. Elsewhere, for example:
  minictl completion bash >/etc/bash_completion.d/minictl
  minictl completion zsh >/usr/local/share/zsh/site-functions/_minictl
  minictl completion fish >~/.config/fish/completions/minictl.fish")]
pub(crate) struct Args {
    /// Shell
    #[arg(value_name = "SHELL")]
    shell: Shell,
}

pub(crate) fn completion(args: &Args) -> Outcome {
    let mut script = Vec::new();
    clap_complete::generate(
        args.shell,
        &mut CommandLine::command(),
        "minictl",
        &mut script,
    );
    print(&String::from_utf8_lossy(&script))?;
    Ok(0)
}
