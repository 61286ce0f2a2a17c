//! What a node notices of a leader that is lost while the node is connected to another manager.

use api::v1::SessionRequest;
use api::v1::dispatcher_client::DispatcherClient;
use testkit::wait;
use tonic::Code;

use super::Group;
use crate::tests::place::{channel, description};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn its_session_ends_in_order_and_the_next_begins_without_another_question() {
    let mut group = Group::new().await;
    let lost = group.leader().expect("a leader");
    let (leader, ..) = group.managers.remove(lost).expect("it");
    let other = group.managers.values().next().expect("another").1;
    let mut node = DispatcherClient::new(channel(other, group.workers["w1"].clone()));
    let asked = SessionRequest {
        description: Some(description("w1")),
        ..SessionRequest::default()
    };
    let session = node.session(asked.clone()).await.expect("a session");
    let mut session = session.into_inner();
    session.message().await.expect("a message").expect("one");
    let stopping = tokio::spawn(async move { leader.stop().await });
    let ending = async {
        loop {
            match session.message().await {
                Ok(received) => assert!(received.is_some(), "it ends without a word"),
                Err(status) => break status,
            }
        }
    };
    let end = tokio::time::timeout(wait::timeout(), ending).await;
    let end = end.expect("it ends");
    assert_eq!(end.code(), Code::Unavailable, "{end:?}");
    let cause = std::error::Error::source(&end);
    assert!(cause.is_none(), "the connection is as it was: {end:?}");
    let next = node.session(asked).await.expect("the next leader's");
    let received = next.into_inner().message().await.expect("a message");
    assert!(received.is_some_and(|received| !received.session_id.is_empty()));
    stopping.await.expect("it stops");
}
