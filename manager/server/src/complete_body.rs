//! Replies of the leader that another manager forwards. If the leader is lost in the middle of a
//! reply, the reply ends with a proper status. So the caller keeps its connection and can retry
//! over it.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::HeaderMap;
use hyper::body::{Frame, SizeHint};
use tonic::Status;
use tonic::body::Body;

/// An answer that always ends in order.
pub(crate) struct CompleteBody {
    answer: Body,
    /// Ends the answer while it waits for the leader.
    interruption: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
    over: bool,
}

impl CompleteBody {
    pub(crate) fn wrap(answer: Body) -> Body {
        Body::new(CompleteBody {
            answer,
            interruption: None,
            over: false,
        })
    }

    /// Wraps an answer that must also end when this manager has `stopped`.
    pub(crate) fn until(answer: Body, stopped: impl Future<Output = ()> + Send + 'static) -> Body {
        Body::new(CompleteBody {
            answer,
            interruption: Some(Box::pin(stopped)),
            over: false,
        })
    }
}

impl hyper::body::Body for CompleteBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.over {
            return Poll::Ready(None);
        }
        let status = match Pin::new(&mut self.answer).poll_frame(context) {
            Poll::Ready(Some(Err(lost))) => Status::unavailable(format!(
                "the leader was lost before it had answered to the end: {}",
                lost.message()
            )),
            Poll::Ready(other) => return Poll::Ready(other),
            Poll::Pending => {
                let Some(interruption) = &mut self.interruption else {
                    return Poll::Pending;
                };
                ready!(interruption.as_mut().poll(context));
                Status::unavailable("the manager that passed this on has stopped")
            }
        };

        self.over = true;
        let mut trailers = HeaderMap::new();
        let written = status.add_header(&mut trailers);
        Poll::Ready(Some(written.map(|()| Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.over || self.answer.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.answer.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use std::pin::{Pin, pin};
    use std::task::{Context, Poll, Waker};

    use bytes::Bytes;
    use hyper::body::{Body as _, Frame};
    use tonic::Status;
    use tonic::body::Body;

    use super::CompleteBody;

    /// Says something, and then either ends or is lost.
    struct Answer {
        says: Option<&'static str>,
        lost: bool,
    }

    impl hyper::body::Body for Answer {
        type Data = Bytes;
        type Error = Status;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
            let said = self.says.take().map(|says| Ok(Frame::data(says.into())));
            let lost = self.lost.then(|| Err(Status::unknown("broken pipe")));
            Poll::Ready(said.or(lost))
        }
    }

    /// What a test receives of a reply: its data, and the final status.
    fn heard(answer: Answer) -> (Vec<Bytes>, Option<Status>) {
        let mut relayed = pin!(CompleteBody::wrap(Body::new(answer)));
        let mut context = Context::from_waker(Waker::noop());
        let mut said = Vec::new();
        let mut end = None;
        while let Poll::Ready(Some(frame)) = relayed.as_mut().poll_frame(&mut context) {
            match frame.expect("it ends in order").into_data() {
                Ok(data) => said.push(data),
                Err(frame) => {
                    let trailers = frame.into_trailers().expect("data or trailers");
                    end = Status::from_header_map(&trailers);
                }
            }
        }
        (said, end)
    }

    #[test]
    fn an_answer_that_waits_ends_when_its_manager_stops() {
        let silence = futures_util::stream::pending::<Result<Frame<Bytes>, Status>>();
        let answer = Body::new(http_body_util::StreamBody::new(silence));
        let mut relayed = pin!(CompleteBody::until(answer, async {}));

        let polled = relayed
            .as_mut()
            .poll_frame(&mut Context::from_waker(Waker::noop()));
        let Poll::Ready(Some(Ok(frame))) = polled else {
            panic!("it goes on waiting");
        };
        let status = Status::from_header_map(frame.trailers_ref().unwrap()).unwrap();
        assert_eq!(status.code(), tonic::Code::Unavailable);
    }

    #[test]
    fn an_answer_of_a_leader_that_is_lost_ends_with_a_status() {
        for (says, lost) in [(Some("so far"), true), (None, true), (Some("all"), false)] {
            let (said, end) = heard(Answer { says, lost });
            assert_eq!(said, says.map(Bytes::from).into_iter().collect::<Vec<_>>());
            assert_eq!(end.is_some(), lost, "{says:?}");
            if let Some(end) = end {
                assert_eq!(end.code(), tonic::Code::Unavailable);
                assert!(end.message().ends_with("to the end: broken pipe"), "{end}");
            }
        }
    }
}
