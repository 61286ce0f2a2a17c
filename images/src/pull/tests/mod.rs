//! Complete pulls from a fake registry that misbehaves in many ways.

mod access;
mod faults;
mod flow;

use std::sync::Mutex;
use std::time::Duration;

use tempfile::TempDir;

use super::*;
use crate::registry::tests::{FakeRegistry, Request, Response, SampleImage};

/// A store, and options with short timeouts.
struct TestStore {
    directory: TempDir,
    store: Store,
    options: PullOptions,
}

impl TestStore {
    fn new() -> TestStore {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path().join("images")).unwrap();
        let options = PullOptions {
            credentials: CredentialSource::Anonymous,
            attempts: 3,
            stall_timeout: Duration::from_millis(300),
            ..PullOptions::default()
        };
        TestStore {
            directory,
            store,
            options,
        }
    }

    fn pull(&self, registry: &FakeRegistry) -> Result<Image> {
        self.pull_name(&format!("{}/app:1", registry.address))
    }

    fn pull_name(&self, name: &str) -> Result<Image> {
        pull(
            &self.store,
            &name.parse().unwrap(),
            &self.options,
            &RecordedEvents::default(),
        )
    }

    /// Checks the content of the image's layers.
    fn assert_content(&self, image: &Image, contents: &[&[u8]]) {
        assert_eq!(image.layers.len(), contents.len());
        for (index, (chain, content)) in image.layers.iter().zip(contents).enumerate() {
            let path = self
                .store
                .root()
                .join("layers")
                .join(chain.hex())
                .join(format!("fs/file{index}"));
            assert!(
                std::fs::read(&path).unwrap() == *content,
                "{}",
                path.display()
            );
        }
    }
}

/// Records the events, and checks that those of each layer are in order.
#[derive(Default)]
struct RecordedEvents(Mutex<Vec<PullEvent>>);

impl Progress for RecordedEvents {
    fn event(&self, event: &PullEvent) {
        let mut events = self.0.lock().unwrap();
        if let PullEvent::Layer { digest, state } = event {
            let last = events.iter().rev().find_map(|known| match known {
                PullEvent::Layer {
                    digest: other,
                    state,
                } if other == digest => Some(state),
                _ => None,
            });
            match (last, state) {
                (
                    Some(LayerState::Downloading { done: before, .. }),
                    LayerState::Downloading { done, total },
                ) => {
                    assert!(
                        before <= done && done <= total,
                        "{before} then {done} of {total}"
                    );
                }
                (Some(LayerState::Done | LayerState::Exists), state) => {
                    panic!("{state:?} after the end")
                }
                _ => {}
            }
        }
        events.push(event.clone());
    }
}

/// A registry that serves `sample`, except where `fault` returns a response.
fn faulty_registry(
    sample: &SampleImage,
    fault: impl Fn(&Request) -> Option<Response> + Send + Sync + 'static,
) -> FakeRegistry {
    let sample = sample.clone();
    FakeRegistry::start(move |request| fault(request).unwrap_or_else(|| sample.serve(request)))
}

/// The error and all its causes, as `minictl` prints them.
fn error_chain(error: &Error) -> String {
    let mut text = error.to_string();
    let mut next = std::error::Error::source(error);
    while let Some(cause) = next {
        text.push_str(&format!(": {cause}"));
        next = cause.source();
    }
    text
}

/// Content that does not compress, so that the layer is about as large.
fn random_bytes(length: usize) -> Vec<u8> {
    let mut state = 0x2545_f491_4f6c_dd1d_u64;
    let mut next = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        (state >> 32) as u8
    };
    (0..length).map(|_| next()).collect()
}
