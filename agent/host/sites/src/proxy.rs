//! Questions that commands put to the running ingress.

use std::io;
use std::time::Duration;

use engine::Engine;
use ingress::{Client, Source};

use crate::error::Error;

/// How long the ingress may take to answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the answer of the ingress; `None` if it doesn't run.
pub(crate) fn ask<T>(
    engine: &Engine,
    question: impl AsyncFnOnce(&mut Client) -> ingress::Result<T>,
) -> Result<Option<T>, Error> {
    let exchange = async {
        match Client::connect(&engine.sites().ingress_socket(), Source::Projects).await {
            Ok(mut client) => Ok(Some(question(&mut client).await?)),
            Err(error) if error.is_not_running() => Ok(None),
            Err(error) => Err(Error::from(error)),
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime
        .block_on(async { tokio::time::timeout(TIMEOUT, exchange).await })
        .map_err(io::Error::from)?
}
