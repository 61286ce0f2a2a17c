#![forbid(unsafe_code)]
//! The gRPC messages and services of `proto/`, and how to connect to them.

pub mod chunks;
pub mod codec;
pub mod connect;
pub mod cost;
pub mod metadata;
pub mod overview;
pub mod paths;
pub mod problems;
pub mod refusal;
pub mod retry;
pub mod simulation;
pub mod stack_state;
mod stream;
#[cfg(test)]
mod tests;
mod timings;

pub use stream::HostStream;

/// Messages and services, generated from `proto/`.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
pub mod v1 {
    tonic::include_proto!("mini.v1");
}

/// The port of the cluster's listener, as in Docker Swarm.
pub const CLUSTER_PORT: u16 = 2377;
/// The port on which every node sends layers to other nodes.
pub const IMAGE_PORT: u16 = 7949;
/// A node's socket of the Docker Engine API, to which managers connect their clients: the name of a
/// link in its run root.
pub const DOCKER_SOCKET: &str = "docker.sock";
/// The maximum size of a request, in bytes.
pub const MAX_MESSAGE_BYTES: usize = 16 << 20;
/// The maximum size of a reply, in bytes. A node's assignments contain all of its secrets and
/// configs.
pub const MAX_REPLY_BYTES: usize = 64 << 20;

/// A client of the control API that accepts replies of any allowed size.
pub fn control(
    channel: tonic::transport::Channel,
) -> v1::control_client::ControlClient<tonic::transport::Channel> {
    v1::control_client::ControlClient::new(channel).max_decoding_message_size(MAX_REPLY_BYTES)
}
