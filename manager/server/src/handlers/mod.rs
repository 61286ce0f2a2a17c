//! The gRPC services: one file for each, and one for each noun of the control API.

mod alerting;
mod authority;
pub(crate) mod certificates;
mod clones;
mod cluster;
mod configs;
mod control;
mod description;
pub(crate) mod diagnose;
mod dispatcher;
pub(crate) mod events;
pub(crate) mod find;
mod following;
pub(crate) mod for_keys;
mod former_managers;
#[cfg(any(test, feature = "fuzz"))]
pub mod fuzz;
mod group;
mod history;
mod image_distribution;
mod images;
pub(crate) mod join_path;
mod keys;
mod lifecycle;
mod membership;
mod networks;
mod node_view;
pub(crate) mod nodes;
mod overview;
pub(crate) mod paths;
mod periodic;
mod problems;
mod raft;
mod readmission;
mod request;
mod run;
mod secrets;
mod services;
mod shutdown;
mod stacks;
mod storage;
mod strip;
pub(crate) mod subject;
mod tasks;
mod uses;
mod variables;
mod volume_orders;
mod volumes;
mod watch;
mod while_leading;

use api::MAX_MESSAGE_BYTES;
use api::v1::authority_server::AuthorityServer;
use api::v1::control_server::ControlServer;
use api::v1::dispatcher_server::DispatcherServer;
use api::v1::images_server::ImagesServer;
use api::v1::membership_server::MembershipServer;
use api::v1::raft_server::RaftServer;
use api::v1::volumes_server::VolumesServer;
use tonic::service::Routes;

use crate::manager::Manager;
use crate::unauthenticated::MAX_UNAUTHENTICATED_BYTES;

pub(crate) use cluster::trust;
pub use cluster::{check_pools, check_spec};
pub use group::refuse_beside_majority;
pub(crate) use problems::status_reader;

/// Returns the routes to all gRPC services of a manager.
pub(crate) fn routes(manager: &Manager) -> Routes {
    let raft = RaftServer::new(raft::Raft(manager.clone()))
        .max_decoding_message_size(1 << 30)
        .max_encoding_message_size(1 << 30);
    let control = ControlServer::new(control::Control(manager.clone()))
        .max_decoding_message_size(MAX_MESSAGE_BYTES);
    // tonic reserves memory for the length that a message announces, before the message has
    // arrived.
    let authority = AuthorityServer::new(authority::Authority(manager.clone()))
        .max_decoding_message_size(MAX_UNAUTHENTICATED_BYTES);
    let images = ImagesServer::new(image_distribution::Images(manager.clone()))
        .max_decoding_message_size(image_distribution::MAX_REQUEST_BYTES);
    manager
        .host_services()
        .add_service(raft)
        .add_service(images)
        .add_service(VolumesServer::new(volume_orders::Volumes(manager.clone())))
        .add_service(control)
        .add_service(authority)
        .add_service(MembershipServer::new(membership::Membership(
            manager.clone(),
        )))
        .add_service(
            DispatcherServer::new(dispatcher::Dispatcher(manager.clone()))
                .max_decoding_message_size(MAX_MESSAGE_BYTES),
        )
}
