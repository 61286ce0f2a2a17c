//! What the worker sees of a container of the engine.

use std::net::IpAddr;

use engine::Status;
use model::{Cause, TaskAddress};

use super::{data, health};
use crate::executor::Container;
use crate::step::Observed;

pub(super) fn observed(found: &engine::Container) -> Container {
    let state = &found.state;
    let addresses = found.endpoints.iter().flat_map(|endpoint| {
        let ipv6 = endpoint.ipv6.map(IpAddr::V6);
        let all = std::iter::once(IpAddr::V4(endpoint.ip)).chain(ipv6);
        all.map(|address| TaskAddress {
            network: endpoint.network.clone(),
            address: address.to_string(),
        })
    });
    Container {
        id: found.id().to_owned(),
        observed: match state.status {
            Status::Created => Observed::Created,
            Status::Running | Status::Paused => health::of(state),
            Status::Restarting | Status::Exited => Observed::Exited {
                exit_code: if state.stopped_by_host {
                    engine::UNKNOWN_EXIT_CODE
                } else {
                    state.exit_code.unwrap_or_default()
                },
                out_of_memory: state.oom_killed.then_some(if state.host_out_of_memory {
                    Cause::NodeOutOfMemory
                } else {
                    Cause::OutOfMemory
                }),
                error: state.error.clone().unwrap_or_default(),
            },
        },
        addresses: addresses.collect(),
        anonymous_volumes: data::anonymous_volumes(&found.record),
        written: data::written(&found.record),
    }
}
