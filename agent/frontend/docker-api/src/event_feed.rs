//! The events of this host as they happen. All subscribers share one reader of the journal.

use std::io;
use std::os::fd::AsFd;
use std::sync::{Arc, Mutex, OnceLock};

use engine::{Engine, Event, EventReader};
use tokio::io::Interest;
use tokio::sync::broadcast;

use crate::descriptor;
use crate::error::Result;

/// How many events a subscriber may fall behind.
const BACKLOG: usize = 1024;

/// Receives the events after its creation.
pub(crate) type Subscription = broadcast::Receiver<Arc<Event>>;

/// The journal is opened for the first subscriber.
#[derive(Debug, Default)]
pub(crate) struct EventFeed(OnceLock<Arc<Journal>>);

#[derive(Debug)]
struct Journal {
    reader: Mutex<EventReader>,
    subscribers: broadcast::Sender<Arc<Event>>,
}

impl EventFeed {
    pub(crate) fn subscribe(&self, engine: &Engine) -> Result<Subscription> {
        let journal = match self.0.get() {
            Some(journal) => journal,
            None => {
                let opened = Journal::open(engine)?;
                self.0.get_or_init(|| opened)
            }
        };
        // Earlier events must not reach the new subscriber.
        journal.publish()?;
        Ok(journal.subscribers.subscribe())
    }

    /// Sends the subscribers everything that has happened until now.
    pub(crate) fn catch_up(&self) -> io::Result<()> {
        self.0.get().map_or(Ok(()), |journal| journal.publish())
    }
}

impl Journal {
    fn open(engine: &Engine) -> Result<Arc<Journal>> {
        let reader = engine.events(false)?;
        let changes =
            descriptor::register(reader.as_fd().try_clone_to_owned()?, Interest::READABLE)?;
        let journal = Arc::new(Journal {
            reader: Mutex::new(reader),
            subscribers: broadcast::Sender::new(BACKLOG),
        });
        let followed = Arc::clone(&journal);
        tokio::spawn(async move {
            while let Ok(mut ready) = changes.readable().await {
                ready.clear_ready();
                if let Err(error) = followed.publish() {
                    tracing::warn!("read the journal of events: {error}");
                }
            }
        });
        Ok(journal)
    }

    fn publish(&self) -> io::Result<()> {
        let mut reader = crate::lock(&self.reader);
        for event in reader.read()? {
            // There may be no subscriber.
            let _ = self.subscribers.send(Arc::new(event));
        }
        Ok(())
    }
}
