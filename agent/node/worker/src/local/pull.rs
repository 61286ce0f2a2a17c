//! Gets the images of tasks, from other nodes or with a service's registry credentials. Pulls of
//! one image run in turn, so later ones find it present.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use engine::{CredentialSource, Credentials, Engine, ErrorKind, Progress, PullEvent, Reference};
use model::{ContainerSpec, RegistryAuth};
use spec::mode::PullPolicy;
use tokio::sync::{Mutex, Semaphore, oneshot};

use crate::distribution::Distribution;
use crate::executor::PullCounters;
use crate::failure::Failure;

/// How many images are pulled at once.
const AT_ONCE: usize = 3;

/// The pulls of this node.
#[derive(Debug)]
pub(crate) struct Pulls {
    engine: Arc<Engine>,
    distribution: Arc<Distribution>,
    permits: Semaphore,
    images: Mutex<BTreeMap<String, Arc<Mutex<()>>>>,
    counted: std::sync::Mutex<PullCounters>,
}

impl Pulls {
    pub(super) fn new(engine: Arc<Engine>) -> Self {
        Pulls {
            distribution: Arc::new(Distribution::new(engine.clone())),
            engine,
            permits: Semaphore::new(AT_ONCE),
            images: Mutex::default(),
            counted: std::sync::Mutex::default(),
        }
    }

    pub(super) fn distribution(&self) -> &Arc<Distribution> {
        &self.distribution
    }

    /// Returns the counts of the pulls that were carried out so far.
    pub(super) fn counted(&self) -> PullCounters {
        *self.counted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn count(&self, went_well: bool, took: Duration) {
        let mut counted = self.counted.lock().unwrap_or_else(PoisonError::into_inner);
        if went_well {
            counted.done += 1
        } else {
            counted.failed += 1
        }
        counted.took += took;
    }

    /// Ensures that a container's image is here.
    pub(crate) async fn pull(
        &self,
        container: &ContainerSpec,
        policy: PullPolicy,
    ) -> Result<(), Failure> {
        let one = {
            let mut images = self.images.lock().await;
            images.retain(|_, permit| Arc::strong_count(permit) > 1);
            images.entry(container.image.clone()).or_default().clone()
        };
        let _alone = one.lock().await;
        self.pull_alone(container, policy).await
    }

    /// Ensures that an image with the files of a project is here.
    pub(crate) async fn pull_files(&self, image: String) -> Result<(), Failure> {
        let carrier = ContainerSpec {
            image,
            ..ContainerSpec::default()
        };
        self.pull(&carrier, PullPolicy::Missing).await
    }

    async fn pull_alone(
        &self,
        container: &ContainerSpec,
        policy: PullPolicy,
    ) -> Result<(), Failure> {
        let interrupted = || Failure::Interrupted("pulling an image");
        let engine = self.engine.clone();
        if let Ok(name) = container.image.parse::<Reference>()
            && name.is_in_cluster()
            && policy != PullPolicy::Never
        {
            return self
                .distribution
                .fetch_for_task(&container.image, name)
                .await;
        }
        if policy != PullPolicy::Always {
            let engine = engine.clone();
            let image = container.image.clone();
            let found = tokio::task::spawn_blocking(move || engine.images().find_for_task(&image))
                .await
                .map_err(|_| interrupted())?;
            match found {
                Err(error)
                    if error.kind() == ErrorKind::NotFound && policy == PullPolicy::Missing => {}
                other => return Ok(other?),
            }
        }
        let credentials = container
            .registry_auth
            .as_ref()
            .map(credentials)
            .transpose()?;
        let _guard = self.permits.acquire().await.map_err(|_| interrupted())?;
        let image = container.image.clone();
        let peers = self.distribution.peers(&image);
        let (wanted, _while_awaited) = oneshot::channel();
        let pull = move || {
            let mut options = engine.images().pull_options(None)?;
            options.peers = Some(peers);
            if let Some(credentials) = credentials {
                options.credentials = CredentialSource::Given(credentials);
            }
            engine
                .images()
                .pull_for_task(&image, &options, &PullGuard(wanted))
        };
        let begun = Instant::now();
        let pulled = tokio::task::spawn_blocking(pull)
            .await
            .map_err(|_| interrupted())?;
        self.count(pulled.is_ok(), begun.elapsed());
        match pulled {
            Err(error) if error.is_unauthorized() => Err(Failure::Invalid(format!(
                "{}, then deploy the service with --with-registry-auth",
                Failure::from(error)
            ))),
            pulled => Ok(pulled?),
        }
    }
}

/// Cancels a pull when the receiver is dropped.
struct PullGuard(oneshot::Sender<()>);

impl Progress for PullGuard {
    fn event(&self, _: &PullEvent) {}

    fn is_cancelled(&self) -> bool {
        self.0.is_closed()
    }
}

/// Decodes credentials, which are the Base64 form of `name:password`. Errors don't quote the input.
fn credentials(given: &RegistryAuth) -> Result<Credentials, Failure> {
    let text = given.auth.trim_ascii();
    let decoded = STANDARD
        .decode(text)
        .or_else(|_| STANDARD_NO_PAD.decode(text))
        .ok()
        .and_then(|bytes| String::from_utf8(bytes).ok());
    let pair = decoded.as_deref().and_then(|text| text.split_once(':'));
    let (username, password) = pair.ok_or_else(|| {
        Failure::Invalid(
            "the service's registry credentials can't be read; deploy it again with --with-registry-auth"
                .to_owned(),
        )
    })?;
    Ok(Credentials::Basic {
        username: username.to_owned(),
        password: password.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use engine::Credentials;
    use model::RegistryAuth;

    use super::credentials;

    #[test]
    fn credentials_are_read_and_never_printed() {
        fn check(given: &'static str, expected: Option<(&str, &str)>) {
            let found = credentials(&RegistryAuth { auth: given.into() });
            match (found, expected) {
                (Ok(Credentials::Basic { username, password }), Some((name, word))) => {
                    assert_eq!((username.as_str(), password.as_str()), (name, word));
                }
                (Err(failure), None) => assert!(!failure.to_string().contains(given)),
                (found, _) => panic!("{given}: {found:?}"),
            }
        }
        check("dTpwOng=", Some(("u", "p:x")));
        check("dTpwOng", Some(("u", "p:x")));
        check("dXA=", None);
        check("%%%", None);
    }
}
