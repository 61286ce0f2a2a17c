//! A `minictl` that only acts on other hosts, and so needs nothing of Linux.
//!
//! The verbs of a cluster run here, with the same code as in the complete program. The verbs of a
//! host are not compiled in: their words are forwarded over ssh, with the files that they name.

mod files;
mod words;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{ArgAction, CommandFactory, Parser, Subcommand};

use crate::context::{Context, Global};
use crate::failure::{Failure, Outcome};
use crate::provision::install;
use crate::remote::Target;
use crate::{
    arguments, caller, certificate, cluster, config, contexts, forward, key, login, logout, node,
    reach, secret, service, stack, task,
};
use words::Words;

/// Manage containers and clusters on Linux servers
#[derive(Debug, Parser)]
#[command(
    name = "minictl",
    bin_name = "minictl",
    version,
    disable_version_flag = true,
    args_override_self = true,
    max_term_width = 120
)]
#[command(help_template = "\
{about}

Usage: minictl [OPTIONS] COMMAND

Commands:
{subcommands}

The commands for one host, such as up, compose, run, build, ps, logs, exec, cp and ui, need a server, also for their help.

Options:
{options}

Examples:
  minictl -H ssh://root@prod up -d --build
  minictl context create prod --endpoint ssh://root@prod
  minictl context use prod
")]
struct CommandLine {
    #[command(flatten)]
    global: Global,
    /// Print the version
    #[arg(short = 'v', long, action = ArgAction::Version)]
    version: Option<bool>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(subcommand, visible_alias = "swarm")]
    Cluster(Box<cluster::ClusterCommand>),
    #[command(subcommand)]
    Node(Box<node::NodeCommand>),
    #[command(subcommand)]
    Stack(Box<stack::StackCommand>),
    #[command(subcommand)]
    Service(Box<service::ServiceCommand>),
    #[command(subcommand)]
    Task(Box<task::TaskCommand>),
    #[command(subcommand)]
    Key(Box<key::KeyCommand>),
    #[command(subcommand)]
    Secret(Box<secret::SecretCommand>),
    #[command(subcommand)]
    Config(Box<config::ConfigCommand>),
    #[command(subcommand)]
    Certificate(Box<certificate::CertificateCommand>),
    #[command(subcommand)]
    Context(contexts::ContextCommand),
    #[command(subcommand)]
    System(SystemCommand),
    Login(login::Args),
    Logout(logout::Args),
}

/// Install mini on a server
#[derive(Debug, Subcommand)]
enum SystemCommand {
    Install(install::Args),
}

/// The program `minictl` on macOS.
pub fn main() -> ExitCode {
    sys::signals::reset_inherited();
    sys::streams::make_blocking();
    let code = run(std::env::args_os().collect()).unwrap_or_else(Failure::report);
    ExitCode::from(code as u8)
}

fn run(typed: Vec<OsString>) -> Outcome {
    let words = Words::read(typed.iter().skip(1));
    let runs_here = match words.verb.split_once(' ').unwrap_or((&words.verb, "")) {
        ("system", name) => matches!(name, "" | "install"),
        (first, _) => first.is_empty() || Command::has_subcommand(first),
    };
    if !runs_here {
        return on_server(&words);
    }
    match arguments::parse(typed, |typed| CommandLine::try_parse_from(typed)) {
        Ok(line) => here(line, &words.verb),
        Err(error) => {
            let mut tree = CommandLine::command();
            tree.build();
            Ok(arguments::refuse(&error, || &tree))
        }
    }
}

fn here(line: CommandLine, verb: &str) -> Outcome {
    let context = &reach::context_for(verb, line.global, None)?;
    // These are forwarded when they get to building or looking up images.
    let server = context.ssh_host().filter(|_| {
        matches!(
            verb,
            "stack up" | "stack plan" | "service create" | "service update"
        )
    });
    if server.is_some() {
        caller::record(true);
    }
    let outcome = match line.command {
        Command::Cluster(verb) => cluster::perform(*verb, context),
        Command::Node(verb) => node::perform(*verb, context),
        Command::Stack(verb) => stack::perform(*verb, context),
        Command::Service(verb) => service::perform(*verb, context),
        Command::Task(verb) => task::perform(*verb, context),
        Command::Key(verb) => key::perform(*verb, context),
        Command::Secret(verb) => secret::perform(*verb, context),
        Command::Config(verb) => config::perform(*verb, context),
        Command::Certificate(verb) => certificate::perform(*verb, context),
        Command::Context(verb) => contexts::perform(verb),
        Command::System(SystemCommand::Install(args)) => install::install(&args),
        Command::Login(args) => login::login(&args, context),
        Command::Logout(args) => logout::logout(&args),
    };
    match (outcome, server) {
        (Err(failure), Some(server)) if failure.is_forward() => forward::forward(server, verb),
        (finished, _) => finished,
    }
}

fn on_server(words: &Words) -> Outcome {
    let verb = words.verb.as_str();
    let shares_logins = match (reach::forwarding(verb), verb) {
        (Some(forwarding), _) => forwarding.shares_logins,
        // The complete program runs these where they are typed.
        (None, "search") => true,
        (None, "compose config" | "compose version" | "ui") => false,
        (None, _) if verb.starts_with("ui ") => false,
        (None, _) => {
            return Err(format!(
                "`minictl {verb}` works only on Linux; log in to a server and run it there"
            )
            .into());
        }
    };
    let server = server(words).map_err(|failure| failure.with_code(reach::failure_code(verb)))?;
    caller::record(shares_logins);
    if !words.is_on("--help") {
        files::offer(words)?;
    }
    forward::forward(&server, verb)
}

fn server(words: &Words) -> Result<String, Failure> {
    let host = words.texts("--host").pop();
    let name = words.texts("--context").pop();
    let target = Target::find(host.as_deref(), name.as_deref())?;
    let context = Context::new(Global::default(), target, None);
    context.require_host()?;
    let server = context.ssh_host().map(str::to_owned);
    server.ok_or_else(|| {
        format!(
            "this minictl runs `{}` only over ssh; add `-H ssh://USER@HOST`",
            words.verb
        )
        .into()
    })
}
