//! A connection that has switched to another protocol.

use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::io::copy_bidirectional;

use super::record::Record;

/// Passes bytes on until both sides have ended.
pub(crate) async fn run(client: OnUpgrade, task: OnUpgrade, mut record: Box<Record>) {
    let (Ok(client), Ok(task)) = tokio::join!(client, task) else {
        record.broken = true;
        return;
    };
    let copied = copy_bidirectional(&mut TokioIo::new(client), &mut TokioIo::new(task)).await;
    match copied {
        Ok((_, to_client)) => record.bytes = to_client,
        Err(_) => record.broken = true,
    }
}
