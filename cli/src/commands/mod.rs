//! The commands: a folder for each noun, and a file for each verb.
//!
//! A verb of a cluster has its arguments in its own file. Those of a verb that needs Linux are in
//! [`crate::arguments`], because the `minictl` for macOS parses them without having its code.

#[cfg(target_os = "linux")]
pub(crate) mod adopt;
#[cfg(target_os = "linux")]
pub(crate) mod alert;
#[cfg(target_os = "linux")]
pub(crate) mod builder;
pub(crate) mod certificate;
pub(crate) mod cluster;
pub(crate) mod completion;
#[cfg(target_os = "linux")]
pub(crate) mod compose;
pub(crate) mod config;
#[cfg(target_os = "linux")]
pub(crate) mod container;
pub(crate) mod context;
#[cfg(target_os = "linux")]
pub(crate) mod docker_socket;
#[cfg(target_os = "linux")]
pub(crate) mod events;
#[cfg(target_os = "linux")]
pub(crate) mod follow;
#[cfg(target_os = "linux")]
pub(crate) mod image;
#[cfg(target_os = "linux")]
pub(crate) mod inspect;
pub(crate) mod install;
#[cfg(target_os = "linux")]
pub(crate) mod internal;
pub(crate) mod key;
#[cfg(target_os = "linux")]
pub(crate) mod lab;
pub(crate) mod login;
pub(crate) mod logout;
#[cfg(target_os = "linux")]
pub(crate) mod manifest;
#[cfg(target_os = "linux")]
pub(crate) mod network;
pub(crate) mod node;
#[cfg(target_os = "linux")]
pub(crate) mod outdated;
pub(crate) mod port_forward;
#[cfg(target_os = "linux")]
pub(crate) mod requests;
pub(crate) mod secret;
pub(crate) mod service;
#[cfg(target_os = "linux")]
pub(crate) mod site;
pub(crate) mod stack;
#[cfg(target_os = "linux")]
pub(crate) mod system;
pub(crate) mod task;
#[cfg(target_os = "linux")]
pub(crate) mod ui;
#[cfg(target_os = "linux")]
pub(crate) mod volume;
#[cfg(target_os = "linux")]
pub(crate) mod why;

use crate::command_line::verb::{HostVerb, Verb};
use crate::failure::{Failure, Outcome};
use crate::invocation::Invocation;

/// Runs a verb on this machine.
pub(crate) fn perform(verb: Verb, invocation: &Invocation) -> Outcome {
    match verb {
        Verb::Certificate(verb) => certificate::perform(verb, invocation),
        Verb::Cluster(verb) => cluster::perform(verb, invocation),
        Verb::Config(verb) => config::perform(verb, invocation),
        Verb::Context(verb) => context::perform(verb),
        Verb::Key(verb) => key::perform(verb, invocation),
        Verb::Node(verb) => node::perform(verb, invocation),
        Verb::Secret(verb) => secret::perform(verb, invocation),
        Verb::Service(verb) => service::perform(verb, invocation),
        Verb::Stack(verb) => stack::perform(verb, invocation),
        Verb::Deployments(args) => stack::deployments::deployments(&args, invocation),
        Verb::Rollback(args) => stack::rollback::roll_back(&args, invocation),
        Verb::Completion(args) => completion::completion(&args),
        Verb::Install(args) => install::install(&args),
        Verb::Login(args) => login::login(&args, invocation),
        Verb::Logout(args) => logout::logout(&args),
        Verb::PortForward(args) => port_forward::listen(&args, invocation),
        #[cfg(target_os = "linux")]
        Verb::Host(verb) if invocation.this_host.is_some() => perform_on_host(verb, invocation),
        Verb::Host(_) => Err(Failure::new(
            "this command works only on Linux; log in to a server and run it there",
        )),
    }
}

/// Runs a verb that needs Linux.
#[cfg(target_os = "linux")]
fn perform_on_host(verb: HostVerb, invocation: &Invocation) -> Outcome {
    match verb {
        HostVerb::Alert(verb) => alert::perform(verb, invocation),
        HostVerb::Builder(verb) => builder::perform(verb, invocation),
        HostVerb::Container(verb) => compose::by_name::perform(verb, invocation),
        HostVerb::Follow(verb) => follow::perform(verb, invocation),
        HostVerb::Image(verb) => image::perform(verb, invocation),
        HostVerb::Manifest(verb) => manifest::perform(verb, invocation),
        HostVerb::Network(verb) => network::perform(verb, invocation),
        HostVerb::Volume(verb) => volume::perform(verb, invocation),
        HostVerb::System(verb) => system::perform(verb, invocation),
        HostVerb::Internal(verb) => internal::perform(verb, invocation),
        HostVerb::Lab(verb) => lab::perform(verb),
        HostVerb::Compose(args) => compose::perform(*args, invocation),
        HostVerb::Adopt(args) => adopt::adopt(&args, invocation),
        HostVerb::DockerSocket(args) => docker_socket::serve(args, invocation),
        HostVerb::Inspect(args) => inspect::inspect(args, invocation),
        HostVerb::Outdated(args) => outdated::outdated(&args, invocation),
        HostVerb::Requests(mut args) => {
            args.site = compose::by_name::subject(&args.application, args.site, invocation);
            requests::requests(&args, invocation)
        }
        HostVerb::Site(verb) => site::perform(verb, invocation),
        HostVerb::Search(args) => image::search::search(&args, invocation),
        HostVerb::Ui(args) => ui::ui(args, invocation),
        HostVerb::Version(args) => system::version::version(args, invocation),
        HostVerb::Why(args) => why::why(&args, invocation),
        HostVerb::Debug(args) => compose::debug::debug(args, invocation),
        HostVerb::PortForwardStep(args) => compose::port_forward::step(&args, invocation),
        HostVerb::Maintenance(verb) => compose::maintenance::perform(verb, invocation),
    }
}
