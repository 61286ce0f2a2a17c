#![forbid(unsafe_code)]
//! Talks to a `minid`: over its socket, through ssh, or with a certificate or a deploy key over
//! TLS.
//!
//! [`Target`] finds the daemon that the user has named, and [`Client`] has one method for each
//! request. The crate prints nothing, and decides nothing about the cluster.

pub mod acknowledged;
mod dial;
mod endpoint;
mod error;
mod key;
mod requests;
pub mod saved;
pub mod ssh;
pub mod stand_in;
mod target;

use std::time::Duration;

use api::retry::{Input, connection_error, message};
use tokio::runtime::Runtime;
use tokio_stream::Stream;
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status};

pub use endpoint::{Endpoint, TlsFiles};
pub use error::Error;
pub use target::Target;

/// How often an update is tried whose object keeps changing.
const UPDATE_ATTEMPTS: u32 = 10;

/// A connection to a daemon, with methods that block. It connects at the first request.
pub struct Client {
    runtime: Runtime,
    connection: Connection,
    endpoint: Endpoint,
}

/// The requests of a [`Client`] for async code, which runs inside [`Client::run`].
pub struct Connection {
    channel: Channel,
    /// If this is set, requests are not repeated, and fail after this time.
    time_limit: Option<Duration>,
}

impl Client {
    /// Creates a client for a daemon.
    ///
    /// # Errors
    /// The credentials of the endpoint can't be read.
    pub fn to(endpoint: Endpoint) -> Result<Client, Error> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(Error::Runtime)?;
        let channel = {
            let _inside = runtime.enter();
            endpoint.channel()?
        };
        let connection = Connection::new(channel);
        Ok(Client {
            runtime,
            connection,
            endpoint,
        })
    }

    /// Sets the time after which a request fails. With a limit, no request is repeated.
    #[must_use]
    pub fn with_time_limit(mut self, limit: Option<Duration>) -> Client {
        self.connection.time_limit = limit;
        self
    }

    /// Sends an update that `prepare` bases on the current version of an object. Starts again if
    /// that has changed meanwhile, which a mere report of its status can cause.
    pub fn update<Q, A, E: From<Error>>(
        &self,
        mut prepare: impl FnMut() -> Result<Q, E>,
        send: impl Fn(&Client, Q) -> Result<A, Error>,
    ) -> Result<A, E> {
        for _ in 1..UPDATE_ATTEMPTS {
            match send(self, prepare()?) {
                Err(error) if error.is(Code::Aborted) => {}
                result => return Ok(result?),
            }
        }
        Ok(send(self, prepare()?)?)
    }

    /// Returns the stack with exactly this name.
    pub fn find_stack(&self, name: &str) -> Result<Option<api::v1::StackView>, Error> {
        let request = api::v1::GetStackRequest {
            stack: name.to_owned(),
        };
        match self.get_stack(request) {
            // The managers also find a stack by the beginning of its ID.
            Ok(view) if view.stack.iter().all(|stack| stack.name != name) => Ok(None),
            Ok(view) => Ok(Some(view)),
            Err(error) if error.is(Code::NotFound) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Runs async code to its end.
    pub fn run<A>(&self, work: impl Future<Output = A>) -> A {
        self.runtime.block_on(work)
    }

    /// Returns the requests for async code.
    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    /// Returns the channel, for libraries that send their own requests.
    pub fn channel(&self) -> Channel {
        self.connection.channel.clone()
    }

    /// Explains the status of a request or a stream to the user.
    pub fn error(&self, status: &Status) -> Error {
        let mut message = match connection_error(status) {
            Some(kind) => self.endpoint.explain(kind),
            None => message(status),
        };
        // Only a status that no daemon has sent has a source.
        if let Endpoint::Key(addresses) = &self.endpoint
            && status.code() == Code::Unavailable
            && std::error::Error::source(status).is_some()
        {
            message += &format!(
                "; if the managers are no longer at {addresses}, set MINI_HOST=tcp://ADDRESS"
            );
        }
        Error::Request {
            code: status.code(),
            message,
        }
    }

    fn finish<A>(&self, request: impl Future<Output = Result<A, Status>>) -> Result<A, Error> {
        self.run(request).map_err(|status| self.error(&status))
    }
}

impl Connection {
    /// Creates a connection that sends its requests over a channel.
    pub fn new(channel: Channel) -> Connection {
        Connection {
            channel,
            time_limit: None,
        }
    }

    /// Sends a request, and repeats it with the same request ID while its outcome is unknown. The
    /// managers carry it out only once.
    async fn repeated<Q: Clone, A, F>(
        &self,
        message: Q,
        call: impl Fn(Channel, Request<Q>) -> F,
    ) -> Result<A, Status>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        match self.time_limit {
            Some(_) => self.once(message, call).await,
            None => api::retry::call(&self.channel, &identity::new_id(), message, call).await,
        }
    }

    /// Opens a stream that starts a command. That is only repeated if it has had no effect.
    async fn opened<Q: Clone + Send + 'static, A, F>(
        &self,
        input: impl Stream<Item = Q> + Send + 'static,
        call: impl Fn(Channel, Request<Input<Q>>) -> F,
    ) -> Result<A, Status>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        api::retry::open(input, |input| self.once(input, &call)).await
    }

    /// Sends a request that must not be repeated.
    async fn once<Q, A, F>(
        &self,
        message: Q,
        call: impl FnOnce(Channel, Request<Q>) -> F,
    ) -> Result<A, Status>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        let reply = call(self.channel.clone(), Request::new(message));
        let reply = match self.time_limit {
            Some(limit) => tokio::time::timeout(limit, reply)
                .await
                .map_err(|_| Status::unavailable("the managers do not answer"))?,
            None => reply.await,
        };
        reply.map(Response::into_inner)
    }
}

/// Returns the value of an environment variable. As in Docker, an empty one counts as not set.
pub fn variable(name: &str) -> Option<String> {
    let value = std::env::var_os(name).filter(|value| !value.is_empty())?;
    Some(value.to_string_lossy().into_owned())
}
