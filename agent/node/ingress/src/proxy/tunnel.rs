//! A connection that has switched to another protocol.

use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::io::copy_bidirectional;

use super::record::Record;
use super::websocket;

/// Passes bytes on until both sides have ended.
pub(crate) async fn run(
    client: OnUpgrade,
    task: OnUpgrade,
    is_websocket: bool,
    mut record: Box<Record>,
) {
    let (Ok(client), Ok(task)) = tokio::join!(client, task) else {
        record.broken = true;
        return;
    };
    let mut client = TokioIo::new(client);
    let mut task = TokioIo::new(task);
    let backend = record.lease.as_ref().map(|lease| lease.backend().clone());
    let result = match backend.filter(|_| is_websocket) {
        Some(backend) => {
            let end = backend.departure.end_of_stream();
            websocket::relay(client, task, end, &mut record.bytes).await
        }
        None => {
            let copied = copy_bidirectional(&mut client, &mut task).await;
            copied.map(|(_, to_client)| record.bytes = to_client)
        }
    };
    record.broken |= result.is_err();
}
