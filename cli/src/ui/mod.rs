//! `minictl ui`: the dashboard, in the terminal or in a browser.

mod terminal;
mod token;
mod web;

use std::ffi::OsString;
use std::net::SocketAddr;

use dashboard::{Access, Dashboard, Setup};

use crate::context::Context;
use crate::failure::Outcome;
use crate::remote::{self, Client};

/// Show a live dashboard of the cluster, or of this host's containers
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl ui
  minictl ui --web
  minictl -H ssh://admin@node1 ui --web

In the terminal, press ? to see the keys. If the output is not a terminal, it is printed once as plain text.
To serve the page to other people, start minid with --ui and give them a token.")]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Option<token::Verb>,
    /// Open it in a browser, and serve it until interrupted
    #[arg(long)]
    web: bool,
    /// Serve the page on this address, without TLS [default: a free port of 127.0.0.1]
    #[arg(long, value_name = "ADDRESS", requires = "web")]
    listen: Option<SocketAddr>,
    /// Allow no actions and no shells
    #[arg(long)]
    read_only: bool,
}

pub(crate) fn ui(args: Args, context: &Context) -> Outcome {
    if let Some(verb) = args.verb {
        if args.web || args.read_only {
            let message = "--web and --read-only don't apply to tokens; what a token allows depends on `minid --ui-actions`";
            return Err(crate::failure::Failure::new(message));
        }
        return token::perform(verb, &Client::of(context)?);
    }
    if args.web {
        crate::caller::require_same_machine("--web", "use `minictl ui`, or start minid with --ui")?;
    }
    let is_local = context.is_local();
    // An ordinary user who may use the cluster needs no engine, and may be unable to open one.
    let is_root = sys::user_namespace::ordinary_user().is_none();
    let needs_engine = is_local && (is_root || remote::manager(context)?.is_none());
    let engine = needs_engine
        .then(|| context.engine_without_heal())
        .transpose();
    let client = Client::of(context)?;
    if engine.is_err() && context.own_socket().exists() {
        // More likely, the user wants the cluster and may not use its socket.
        client.host()?;
    }
    let engine = engine?;
    if !is_local {
        client.host()?;
    }
    let minictl = OsString::from(std::env::current_exe()?);
    let setup = Setup {
        daemon: client.channel(),
        engine,
        minictl: [minictl].into_iter().chain(context.options()).collect(),
    };
    let access = if args.read_only {
        Access::ReadOnly
    } else {
        Access::Full
    };
    client.run(async {
        let dashboard = Dashboard::start(setup);
        if args.web {
            web::serve(dashboard, access, args.listen).await
        } else {
            terminal::show(&dashboard, access).await
        }
    })
}
