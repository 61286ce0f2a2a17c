//! The service through which nodes get orders and leases, and report their volumes.

use api::v1::volumes_server::Volumes as Service;
use api::v1::{Leases, VolumeReport, VolumeReportReply, WatchOrdersRequest};
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use model::VolumeOrders;
use orchestrator::volumes;
use store::View;
use tonic::{Request, Response, Status};

use super::request::{caller, check_size};
use super::while_leading::while_leading;
use crate::manager::Manager;

pub(crate) struct Volumes(pub(crate) Manager);

type Answer<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl Service for Volumes {
    type WatchOrdersStream = BoxStream<'static, Result<VolumeOrders, Status>>;

    async fn watch_orders(
        &self,
        request: Request<WatchOrdersRequest>,
    ) -> Answer<Self::WatchOrdersStream> {
        let node_id = caller(&request)?.node_id()?.to_owned();
        // A leader that has a successor must not take a node back to older orders.
        self.0.read().await?;
        let state = (self.0.volume_orders().subscribe(), node_id, None);
        let orders = stream::unfold(state, |(mut all, node_id, sent)| async move {
            loop {
                let own = all
                    .borrow_and_update()
                    .get(&node_id)
                    .cloned()
                    .unwrap_or_default();
                if sent.as_ref() != Some(&own) {
                    return Some((Ok(own.clone()), (all, node_id, Some(own))));
                }
                all.changed().await.ok()?;
            }
        });
        Ok(Response::new(while_leading(&self.0, orders).boxed()))
    }

    async fn report(&self, request: Request<VolumeReport>) -> Answer<VolumeReportReply> {
        let caller = caller(&request)?;
        let report = request.into_inner();
        let node_id = caller.node_id()?;
        let store = |view: &View| {
            if view.nodes().get(node_id).is_none_or(|node| node.pending) {
                return Err(Status::failed_precondition("this node is not approved"));
            }
            let changes = volumes::report(view, node_id, &report.volumes, &report.steps);
            check_size("the report of volumes", &changes).map(|()| changes)
        };
        self.0.change("", store).await?;
        Ok(Response::new(VolumeReportReply {}))
    }

    async fn get_leases(&self, request: Request<Leases>) -> Answer<Leases> {
        let caller = caller(&request)?;
        let mut leases = request.into_inner();
        let node_id = caller.node_id()?;
        let view = self.0.read().await?;
        leases
            .task_ids
            .retain(|id| volumes::may_lease(&view, node_id, id, leases.starting));
        leases
            .volume_ids
            .retain(|id| volumes::may_lease_volume(&view, node_id, id));
        Ok(Response::new(leases))
    }
}
