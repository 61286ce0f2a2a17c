//! Gets the images of tasks, from other nodes or with a service's registry credentials. Pulls of
//! one image run in turn, so later ones find it present.

use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use engine::{CredentialSource, Credentials, Engine, ErrorKind, Progress, PullEvent, Reference};
use model::{ContainerSpec, RegistryAuth};
use spec::mode::PullPolicy;
use tokio::sync::oneshot;

use crate::distribution::Distribution;
use crate::executor::PullCounters;
use crate::failure::Failure;
use crate::turns::{Locks, Party, Turns};

/// How many images of one stack are pulled at once.
const AT_ONCE: usize = 3;

/// The pulls of this node.
#[derive(Debug)]
pub(crate) struct Pulls {
    engine: Arc<Engine>,
    distribution: Arc<Distribution>,
    turns: Turns,
    /// Lets only one task of a party wait for a turn to pull an image.
    requests: Locks<(Party, String)>,
    /// Held while an image is pulled. A party that waits for a turn doesn't hold it.
    images: Locks<String>,
    counted: std::sync::Mutex<PullCounters>,
}

impl Pulls {
    pub(super) fn new(engine: Arc<Engine>) -> Self {
        Pulls {
            distribution: Arc::new(Distribution::new(engine.clone())),
            engine,
            turns: Turns::new(AT_ONCE),
            requests: Locks::default(),
            images: Locks::default(),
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

    /// Ensures that a container's own image and those that it mounts are here.
    pub(crate) async fn pull(
        &self,
        party: &Party,
        container: &ContainerSpec,
        policy: PullPolicy,
    ) -> Result<(), Failure> {
        for image in container.named_images() {
            // No other registry may get the credentials.
            let is_theirs = registry(image) == registry(&container.image);
            let auth = container.registry_auth.as_ref().filter(|_| is_theirs);
            self.pull_one(party, image, auth, policy).await?;
        }
        Ok(())
    }

    async fn pull_one(
        &self,
        party: &Party,
        image: &str,
        auth: Option<&RegistryAuth>,
        policy: PullPolicy,
    ) -> Result<(), Failure> {
        let request = self.requests.of((party.clone(), image.to_owned()));
        let _request = request.lock().await;
        if let Ok(name) = image.parse::<Reference>()
            && name.is_in_cluster()
            && policy != PullPolicy::Never
        {
            return self.distribution.fetch_for_task(party, image, name).await;
        }
        if !self.must_pull(image, policy).await? {
            return Ok(());
        }

        let _turn = self.turns.take(party.clone()).await;
        let _alone = self.images.of(image.to_owned()).lock_owned().await;
        // Another party may have pulled it meanwhile.
        if self.must_pull(image, policy).await? {
            self.pull_alone(image, auth).await?;
        }
        Ok(())
    }

    /// Ensures that an image with the files of a project is here.
    pub(crate) async fn pull_files(&self, party: &Party, image: String) -> Result<(), Failure> {
        self.pull_one(party, &image, None, PullPolicy::Missing)
            .await
    }

    async fn must_pull(&self, image: &str, policy: PullPolicy) -> Result<bool, Failure> {
        if policy == PullPolicy::Always {
            return Ok(true);
        }
        let engine = self.engine.clone();
        let image = image.to_owned();
        let found = tokio::task::spawn_blocking(move || engine.images().find_for_task(&image));
        match found.await.map_err(|_| interrupted())? {
            Ok(()) => Ok(false),
            Err(error) if error.kind() == ErrorKind::NotFound && policy == PullPolicy::Missing => {
                Ok(true)
            }
            Err(error) => Err(error.into()),
        }
    }

    async fn pull_alone(&self, image: &str, auth: Option<&RegistryAuth>) -> Result<(), Failure> {
        let engine = self.engine.clone();
        let credentials = auth.map(credentials).transpose()?;
        let image = image.to_owned();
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

fn registry(image: &str) -> Option<String> {
    Some(image.parse::<Reference>().ok()?.registry().to_owned())
}

fn interrupted() -> Failure {
    Failure::Interrupted("pulling an image")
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
