//! The operator of a cluster, who sends requests and judges the responses.

use std::fmt::Debug;

use api::v1::*;
use client::Connection;
use model::{NodeRole, NodeState, ServiceMode, ServiceSpec};
use tokio::sync::RwLock;
use tokio::time::sleep;
use tonic::{Code, Status};

use crate::cluster::Cluster;
use crate::network::up_to_ms;

/// The global service that runs before the transition begins.
pub(crate) const SERVICE: &str = "web";
/// The worker that stays in the cluster.
pub(crate) const WORKER: &str = "w1";

/// Sends a request of `Control` as `minictl` does. It must succeed, or be refused with the given
/// code.
macro_rules! send {
    ($operator:ident.$method:ident($request:expr)) => {
        $operator.expect(stringify!($method), send!(@ $operator, $method, $request)).await
    };
    ($operator:ident.$method:ident($request:expr), $code:ident) => {
        $operator.expect_refusal(stringify!($method), tonic::Code::$code, send!(@ $operator, $method, $request)).await
    };
    (@ $operator:ident, $method:ident, $request:expr) => {
        api::retry::call(
            &$operator.cluster.socket($operator.manager),
            &identity::new_id(),
            $request,
            |channel, request| async { api::control(channel).$method(request).await },
        )
    };
}
pub(crate) use send;

pub(crate) struct Operator<'a> {
    pub(crate) cluster: &'a Cluster,
    /// The manager on whose host the operator works.
    pub(crate) manager: &'static str,
    /// The ID of the task of [`SERVICE`] on [`WORKER`].
    pub(crate) task: String,
    /// Keeps the join tokens from being replaced while a host uses one.
    pub(crate) tokens: RwLock<()>,
}

impl Operator<'_> {
    pub(crate) fn client(&self) -> Connection {
        self.cluster.client(self.manager)
    }

    /// Sends a request after a short pause, and logs its result.
    pub(crate) async fn attempt<T>(
        &self,
        name: &str,
        request: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        sleep(up_to_ms(30)).await;
        tracing::info!("sending {name}");
        let result = request.await;
        tracing::info!(
            "{name}: {}",
            result.as_ref().map_or_else(Status::message, |_| "ok")
        );
        result
    }

    /// Sends a request that must succeed.
    pub(crate) async fn expect<T>(
        &self,
        name: &str,
        request: impl Future<Output = Result<T, Status>>,
    ) -> T {
        self.attempt(name, request)
            .await
            .unwrap_or_else(|status| fail(name, &status))
    }

    /// Sends a request that must be refused for its content, as it is in a quiet cluster.
    pub(crate) async fn expect_refusal<T: Debug>(
        &self,
        name: &str,
        code: Code,
        request: impl Future<Output = Result<T, Status>>,
    ) {
        let status = self.attempt(name, request).await.expect_err(name);
        if status.code() != code {
            fail(name, &status);
        }
    }

    /// Starts a new host, and lets it join.
    pub(crate) async fn add_node(&self, name: &str, role: NodeRole) {
        let _valid = self.tokens.read().await;
        let tokens = send!(self.get_join_tokens(GetJoinTokensRequest {}))
            .tokens
            .expect("tokens");
        let token = match role {
            NodeRole::Manager => tokens.manager,
            NodeRole::Worker => tokens.worker,
        };

        self.cluster.start(name);
        self.expect("join", self.cluster.join(name, &token, self.manager))
            .await;
    }

    /// Lets a node leave, which the managers must notice, and removes it.
    pub(crate) async fn leave(&self, name: &str, force: bool) {
        let request = LeaveRequest {
            force,
            ..LeaveRequest::default()
        };
        self.expect("leave", self.cluster.client(name).leave(request))
            .await;

        let reply = send!(self.get_node(GetNodeRequest { node: name.into() }));
        let node = reply.node.and_then(|view| view.node).expect("a node");
        assert!(
            node.status.state() == NodeState::Disconnected,
            "the managers have not noticed that {name} has left"
        );
        self.remove(name, false).await;
    }

    pub(crate) async fn remove(&self, name: &str, force: bool) {
        let request = RemoveNodeRequest {
            node: name.into(),
            force,
            ..RemoveNodeRequest::default()
        };
        send!(self.remove_node(request));
    }
}

pub(crate) fn fail(request: &str, status: &Status) -> ! {
    panic!(
        "{request} has failed: {:?}: {}",
        status.code(),
        api::retry::message(status)
    )
}

/// Returns a service with a task on every node.
pub(crate) fn global_service(name: &str, image: &str) -> ServiceSpec {
    let mut spec = ServiceSpec {
        name: name.to_owned(),
        mode: Some(ServiceMode::Global(model::Global {})),
        ..ServiceSpec::default()
    };
    image.clone_into(&mut spec.task.container.image);
    spec
}
