//! A worker's streams with a manager, beside a session: it receives assignments, reports task
//! statuses, and does requests.

use std::time::Duration;

use api::v1::dispatcher_client::DispatcherClient;
use api::v1::{AssignmentsRequest, UpdateTasksReply, UpdateTasksRequest};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};
use tonic::Status;
use tonic::transport::Channel;

use crate::event::Event;
use crate::node_request::NodeRequests;
use crate::outbox::LONGEST_WAIT;
use crate::worker::Worker;

/// How long a manager may take to answer.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Acknowledgements and problems are sent at once, as long as no more calls than this are under
/// way.
const AT_ONCE: usize = 4;

impl Worker {
    /// Serves the session of this id until it is over, and returns why. What was not acknowledged
    /// before is reported again.
    pub async fn serve(&self, dispatcher: DispatcherClient<Channel>, session_id: &str) -> Status {
        let mut dispatcher = dispatcher.max_decoding_message_size(api::MAX_REPLY_BYTES);
        let request = AssignmentsRequest {
            session_id: session_id.to_owned(),
        };
        let mut assignments = match dispatcher.assignments(request).await {
            Ok(assignments) => assignments.into_inner(),
            Err(status) => return status,
        };
        let _connected = self.state().connect();
        let mut node_requests = NodeRequests::new(self.clone(), dispatcher.clone());
        let reporting = self.report(dispatcher, session_id);
        tokio::pin!(reporting);
        loop {
            tokio::select! {
                message = assignments.message() => match message {
                    Ok(Some(mut message)) => {
                        for node_request in message.node_requests.drain(..) {
                            node_requests.begin(node_request);
                        }
                        self.assign(message);
                    }
                    Ok(None) => return Status::unavailable("the manager ended the assignments"),
                    Err(status) => return status,
                },
                status = &mut reporting => return status,
                () = node_requests.tidy() => {}
            }
        }
    }

    /// Reports task statuses: at once if no call is in flight, otherwise in a batch.
    async fn report(&self, dispatcher: DispatcherClient<Channel>, session_id: &str) -> Status {
        let state = self.state();
        let mut calls: JoinSet<(u64, Result<UpdateTasksReply, Status>)> = JoinSet::new();
        let mut due = Instant::now();
        // Another leader knows nothing of earlier reports.
        let mut reported_version = 0;
        let mut reported_problems = 0;
        loop {
            let changed = state.changed();
            let programmed = state.programmed_version();
            let taken = if calls.is_empty() || Instant::now() >= due {
                state.outbox().take()
            } else {
                None
            };
            let problems = state.problems();
            let problems = Some(problems).filter(|problems| problems.number != reported_problems);
            let has_changed =
                (programmed > reported_version || problems.is_some()) && calls.len() < AT_ONCE;
            if taken.is_some() || has_changed {
                if taken.is_some() {
                    due = Instant::now() + LONGEST_WAIT;
                }
                let (call, updates) = taken.unwrap_or_default();
                if let Some(problems) = &problems {
                    reported_problems = problems.number;
                }
                let request = UpdateTasksRequest {
                    session_id: session_id.to_owned(),
                    updates,
                    programmed,
                    problems,
                };
                let mut dispatcher = dispatcher.clone();
                calls.spawn(async move {
                    let answer = timeout(RESPONSE_TIMEOUT, dispatcher.update_tasks(request)).await;
                    let answer = answer.unwrap_or_else(|_| Err(no_answer()));
                    (call, answer.map(tonic::Response::into_inner))
                });
                reported_version = programmed;
            }
            let held = !calls.is_empty() && state.outbox().is_ready();
            tokio::select! {
                Some(done) = calls.join_next() => match done {
                    Ok((call, Ok(reply))) => {
                        state.acknowledge(call);
                        if !reply.unknown.is_empty() {
                            self.send(Event::Unknown(reply.unknown));
                        }
                    }
                    Ok((_, Err(status))) => return status,
                    Err(error) => return Status::internal(error.to_string()),
                },
                () = changed => {}
                () = sleep_until(due), if held => {}
            }
        }
    }
}

fn no_answer() -> Status {
    Status::deadline_exceeded(format!("no answer within {RESPONSE_TIMEOUT:?}"))
}
