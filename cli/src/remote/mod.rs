//! Connections to the daemon, and retries.

mod dial;
mod endpoint;
mod key;
mod manager;
pub(crate) mod saved;
pub(crate) mod ssh;
mod target;

use std::future::Future;

use api::retry::{connection_error, message};
use api::v1::host_client::HostClient;
use api::v1::{GetHostRequest, HostReply};
use tokio::runtime::Runtime;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

pub(crate) use endpoint::{Endpoint, TlsFiles};
pub(crate) use manager::{hint, manager, not_in_cluster, once};
pub(crate) use target::{Target, variable};

use crate::context::Context;
use crate::failure::Failure;

/// How often an update is tried whose object keeps changing.
const UPDATE_ATTEMPTS: u32 = 10;

/// A way to a daemon.
pub(crate) struct Client {
    runtime: Runtime,
    channel: Channel,
    endpoint: Endpoint,
}

impl Client {
    /// The daemon that the command line names, or the context, or this host's.
    pub(crate) fn of(context: &Context) -> Result<Self, Failure> {
        context.require_host()?;
        Client::to(context.endpoint())
    }

    pub(crate) fn to(endpoint: Endpoint) -> Result<Self, Failure> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let channel = {
            let _inside = runtime.enter();
            endpoint.channel()?
        };
        Ok(Client {
            runtime,
            channel,
            endpoint,
        })
    }

    /// Sends a request, and repeats it with the same request id while its outcome is unknown. The
    /// managers carry it out only once.
    pub(crate) fn call<Q: Clone, A, F>(
        &self,
        message: Q,
        call: impl Fn(Channel, Request<Q>) -> F,
    ) -> Result<A, Failure>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        self.run(self.call_async(message, call))
            .map_err(|status| self.failure(&status))
    }

    /// The same for async code, inside [`Client::run`]. Returns the status, so that the caller can
    /// check its code.
    pub(crate) async fn call_async<Q: Clone, A, F>(
        &self,
        message: Q,
        call: impl Fn(Channel, Request<Q>) -> F,
    ) -> Result<A, Status>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        api::retry::call(&self.channel, &identity::new_id(), message, call).await
    }

    /// Sends an update that `prepare` bases on the current version of an object. Starts again if
    /// that has changed meanwhile, which a mere report of its status can cause.
    pub(crate) fn update<Q: Clone, A, F>(
        &self,
        mut prepare: impl FnMut() -> Result<Q, Failure>,
        call: impl Fn(Channel, Request<Q>) -> F,
    ) -> Result<A, Failure>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        for _ in 1..UPDATE_ATTEMPTS {
            match self.run(self.call_async(prepare()?, &call)) {
                Err(status) if status.code() == Code::Aborted => {}
                other => return other.map_err(|status| self.failure(&status)),
            }
        }
        self.call(prepare()?, call)
    }

    /// Carries work out to its end.
    pub(crate) fn run<A>(&self, work: impl Future<Output = A>) -> A {
        self.runtime.block_on(work)
    }

    /// The way to the daemon itself, for streams.
    pub(crate) fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// Carries out something that is more than one question and one answer.
    pub(crate) fn call_once<A>(
        &self,
        work: impl AsyncFnOnce(Channel) -> Result<A, Status>,
    ) -> Result<A, Failure> {
        self.runtime
            .block_on(work(self.channel.clone()))
            .map_err(|status| self.failure(&status))
    }

    pub(crate) fn host(&self) -> Result<HostReply, Failure> {
        self.call(GetHostRequest {}, |channel, request| async move {
            HostClient::new(channel).get_host(request).await
        })
    }

    /// The same without retries, for commands that also work without a daemon.
    pub(crate) fn host_once(&self) -> Result<HostReply, Failure> {
        self.call_once(async |channel| {
            let reply = HostClient::new(channel).get_host(GetHostRequest {}).await;
            reply.map(Response::into_inner)
        })
    }

    /// The error for the user.
    pub(crate) fn failure(&self, status: &Status) -> Failure {
        match connection_error(status) {
            Some(kind) => Failure::new(self.endpoint.explain(kind)),
            None if status.code() == Code::NotFound => {
                Failure::new(message(status)).with_not_found()
            }
            None => Failure::new(message(status)),
        }
    }
}
