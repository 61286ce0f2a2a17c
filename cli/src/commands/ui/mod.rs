//! `minictl ui`: the dashboard, in the terminal or in a browser.

mod token;
mod web;

use std::ffi::OsString;

use api::v1::ListKeysRequest;
use client::Endpoint;
use dashboard::{Access, Dashboard, KeyHolder, Setup};

use crate::arguments::standalone::UiArgs;
use crate::failure::Outcome;
use crate::invocation::Invocation;

pub(crate) fn ui(mut args: UiArgs, invocation: &Invocation) -> Outcome {
    if let Some(verb) = args.verb.take() {
        if args.web || args.read_only {
            let message = "--web and --read-only don't apply to tokens; what a token allows depends on `minid --ui-actions`";
            return Err(crate::failure::Failure::new(message));
        }
        return token::perform(verb, &invocation.client()?);
    }
    let is_local = invocation.is_local();
    // An ordinary user who may use the cluster needs no engine, and may be unable to open one.
    let is_root = sys::user_namespace::ordinary_user().is_none();
    let needs_engine = is_local && (is_root || invocation.manager()?.is_none());
    let engine = needs_engine
        .then(|| invocation.engine_without_heal())
        .transpose();
    let client = invocation.client()?;
    if engine.is_err() && invocation.own_socket().exists() {
        // More likely, the user wants the cluster and may not use its socket.
        client.host()?;
    }
    let engine = engine?;
    let mut key = None;
    if matches!(invocation.endpoint(), Endpoint::Key(_)) {
        let record = client.list_keys(ListKeysRequest {})?.keys.pop();
        key = record.map(|record| KeyHolder { record, text: None });
    } else if !is_local {
        client.host()?;
    }
    let minictl = OsString::from(std::env::current_exe()?);
    let setup = Setup {
        key,
        daemon: client.channel(),
        engine,
        minictl: [minictl].into_iter().chain(invocation.options()).collect(),
    };
    let access = if args.read_only {
        Access::ReadOnly
    } else {
        Access::Full
    };
    client.run(async {
        let dashboard = Dashboard::start(setup);
        if args.web {
            web::serve(dashboard, access, args.page_address(), &invocation.caller).await
        } else {
            dashboard::terminal::show(&dashboard, access, || invocation.caller.open_input(true))
                .await?;
            Ok(0)
        }
    })
}
