//! What one deploy key or one worker may use of a manager at the same time.

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::Frame;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, sleep_until};
use tonic::Status;
use tonic::body::Body;

/// The bytes of all messages that a caller has begun to send: one of the largest, and some others.
const RECEIVING_BYTES: usize = api::MAX_MESSAGE_BYTES + (8 << 20);

/// How many questions of a key are answered at once.
const QUESTIONS: usize = 4;

/// How many images of a key are received at once. Each has a thread for as long as it takes.
const UPLOADS: usize = 4;

/// How many dashboards a key may have open. The leader summarizes the cluster for each.
const DASHBOARDS: usize = 16;

/// A key may make this many deployments in a row, and then one in each interval. Every one of them
/// adds to the log of all managers, and can replace all tasks of its stack.
const DEPLOYMENT_BURST: u32 = 5;
const DEPLOYMENT_INTERVAL: Duration = Duration::from_secs(10);

/// A gRPC message begins with a flag and its length.
const HEADER_BYTES: usize = 5;

/// The budgets of the callers that have used them lately, by their IDs. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Budgets(Arc<Mutex<HashMap<String, Weak<Budget>>>>);

/// The budget of one caller.
pub(crate) struct Budget {
    receiving: Arc<Semaphore>,
    deployments: Arc<Semaphore>,
    questions: Arc<Semaphore>,
    uploads: Arc<Semaphore>,
    dashboards: Arc<Semaphore>,
    /// When it may make a whole burst of deployments again.
    rested: Mutex<Instant>,
}

/// What a request of a key takes its turn among.
#[derive(Clone, Copy)]
pub(crate) enum RequestClass {
    /// Plans or makes a deployment, or has all nodes search their history.
    Deployment,
    /// Only reads the state.
    Question,
    /// Pushes an image.
    Upload,
}

impl Budgets {
    /// Returns the budget of the key or node with this ID.
    pub(crate) fn of(&self, id: &str) -> Arc<Budget> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = all.get(id).and_then(Weak::upgrade) {
            return known;
        }
        if all.len() == all.capacity() {
            all.retain(|_, budget| budget.strong_count() > 0);
        }
        let budget = Arc::new(Budget {
            receiving: Arc::new(Semaphore::new(RECEIVING_BYTES)),
            deployments: Arc::new(Semaphore::new(1)),
            questions: Arc::new(Semaphore::new(QUESTIONS)),
            uploads: Arc::new(Semaphore::new(UPLOADS)),
            dashboards: Arc::new(Semaphore::new(DASHBOARDS)),
            rested: Mutex::new(Instant::now()),
        });
        all.insert(id.to_owned(), Arc::downgrade(&budget));
        budget
    }
}

impl Budget {
    /// Returns a body that fails if it announces a message for which the budget has no room.
    pub(crate) fn meter(self: Arc<Self>, body: Body) -> Body {
        Body::new(Metered {
            body,
            budget: self,
            header: Vec::new(),
            missing: 0,
            reserved: None,
        })
    }

    /// Counts an open dashboard until the result is dropped. Fails if the caller has too many.
    pub(crate) fn take_dashboard(&self) -> Result<OwnedSemaphorePermit, Status> {
        self.dashboards.clone().try_acquire_owned().map_err(|_| {
            Status::resource_exhausted(format!(
                "this deploy key has {DASHBOARDS} open dashboards; close one, or give each viewer a key"
            ))
        })
    }

    /// Makes a deployment as soon as the caller's rate allows one. Only those that succeed count.
    pub(crate) async fn pace<T>(
        self: &Arc<Self>,
        deployment: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let rested = || self.rested.lock().unwrap_or_else(PoisonError::into_inner);
        let debt = rested().saturating_duration_since(Instant::now());
        sleep(debt.saturating_sub(DEPLOYMENT_INTERVAL * (DEPLOYMENT_BURST - 1))).await;
        let reply = deployment.await?;
        let later = Instant::now().max(*rested()) + DEPLOYMENT_INTERVAL;
        *rested() = later;
        // The budget is forgotten when nothing holds it.
        let budget = self.clone();
        tokio::spawn(async move {
            sleep_until(later).await;
            drop(budget);
        });
        Ok(reply)
    }

    /// Waits until the caller's earlier work of this kind is done.
    pub(crate) async fn turn(self: Arc<Self>, work: RequestClass) -> BudgetGuard {
        let queue = match work {
            RequestClass::Deployment => self.deployments.clone(),
            RequestClass::Question => self.questions.clone(),
            RequestClass::Upload => self.uploads.clone(),
        };
        BudgetGuard {
            permit: queue.acquire_owned().await.ok(),
            budget: self,
            began: Instant::now(),
        }
    }
}

/// A caller's turn. The next one begins after a pause as long as this one, up to a second, so that
/// a caller who never stops asking still leaves time for others.
pub(crate) struct BudgetGuard {
    permit: Option<OwnedSemaphorePermit>,
    budget: Arc<Budget>,
    began: Instant,
}

impl Drop for BudgetGuard {
    fn drop(&mut self) {
        let pause = self.began.elapsed().min(Duration::from_secs(1));
        let held = (self.permit.take(), self.budget.clone());
        tokio::spawn(async move {
            sleep(pause).await;
            drop(held);
        });
    }
}

struct Metered {
    body: Body,
    budget: Arc<Budget>,
    /// What has arrived of the next message's header.
    header: Vec<u8>,
    /// The bytes of the current message that are still to come.
    missing: usize,
    reserved: Option<OwnedSemaphorePermit>,
}

impl Metered {
    fn count(&mut self, mut data: &[u8]) -> Result<(), Status> {
        loop {
            let of_message = self.missing.min(data.len());
            self.missing -= of_message;
            data = &data[of_message..];
            if self.missing == 0 {
                self.reserved = None;
            }
            let of_header = (HEADER_BYTES - self.header.len()).min(data.len());
            self.header.extend_from_slice(&data[..of_header]);
            data = &data[of_header..];
            let [_, a, b, c, d] = self.header[..] else {
                return Ok(());
            };
            let length = u32::from_be_bytes([a, b, c, d]);
            let room = self.budget.receiving.clone().try_acquire_many_owned(length);
            self.reserved = Some(room.map_err(|_| {
                Status::resource_exhausted("too much is being sent at once; try again")
            })?);
            self.missing = length as usize;
            self.header.clear();
        }
    }
}

impl hyper::body::Body for Metered {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let next = ready!(Pin::new(&mut self.body).poll_frame(context));
        Poll::Ready(next.map(|frame| {
            let frame = frame?;
            self.count(frame.data_ref().map_or(&[], |data| data))?;
            Ok(frame)
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfinished_messages_of_one_caller_share_a_limit() {
        let budgets = Budgets::default();
        let stream = |caller| Metered {
            body: Body::empty(),
            budget: budgets.of(caller),
            header: Vec::new(),
            missing: 0,
            reserved: None,
        };
        let largest = [0, 1, 0, 0, 0];
        let mut first = stream("a");
        // A small message, and the header of a large one in two parts.
        first.count(&[0, 0, 0, 0, 1, 7, 0, 1]).unwrap();
        first.count(&[0, 0, 0]).unwrap();
        assert!(stream("a").count(&largest).is_err());
        assert!(stream("b").count(&largest).is_ok());
        first.count(&vec![0; api::MAX_MESSAGE_BYTES]).unwrap();
        assert!(stream("a").count(&largest).is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn uploads_wait_only_for_other_uploads_of_their_key() {
        let budgets = Budgets::default();
        let turn =
            |key, class| tokio::time::timeout(DEPLOYMENT_INTERVAL, budgets.of(key).turn(class));
        let mut held = Vec::new();
        for _ in 0..UPLOADS {
            held.push(turn("a", RequestClass::Upload).await.unwrap());
        }
        assert!(turn("a", RequestClass::Upload).await.is_err());
        assert!(turn("a", RequestClass::Question).await.is_ok());
        assert!(turn("b", RequestClass::Upload).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_burst_of_deployments_is_followed_by_a_steady_rate() {
        let budgets = Budgets::default();
        let began = Instant::now();
        let mut seconds = Vec::new();
        for _ in 0..7 {
            let refused = async { Err::<(), _>(Status::permission_denied("no")) };
            budgets.of("a").pace(refused).await.unwrap_err();
            budgets.of("a").pace(async { Ok(()) }).await.unwrap();
            seconds.push(began.elapsed().as_secs());
        }
        assert_eq!(seconds, [0, 0, 0, 0, 0, 10, 20]);
    }
}
