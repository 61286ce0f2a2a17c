//! Complete pushes to a fake registry that misbehaves in many ways.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Mutex;

use reqwest::Url;
use tempfile::TempDir;

use super::*;
use crate::auth::Credentials;
use crate::error::ErrorKind;
use crate::options::CredentialSource;
use crate::progress::NoProgress;
use crate::registry::tests::{FakeRegistry, Request, Response, SampleImage, respond};

/// What a registry that accepts pushes has stored. Like docker-registry, it appends whatever it
/// gets, and names relative addresses.
#[derive(Default)]
struct Storage {
    /// The stored blobs, each as its repository and its digest.
    blobs: BTreeSet<(String, String)>,
    uploads: Vec<Vec<u8>>,
    manifests: BTreeMap<String, Vec<u8>>,
}

impl Storage {
    fn serve(&mut self, request: &Request) -> Response {
        let url = url(request);
        let parts: Vec<&str> = url.path().split('/').collect();
        let query = |name: &str| parameters(request, name).pop().unwrap_or_default();
        let repository = parts[2].to_owned();
        match (request.method.as_str(), &parts[3..]) {
            ("HEAD", ["blobs", digest])
                if self
                    .blobs
                    .contains(&(repository.clone(), (*digest).to_owned())) =>
            {
                respond(200, "")
            }
            ("POST", _) if self.blobs.contains(&(query("from"), query("mount"))) => {
                self.blobs.insert((repository, query("mount")));
                respond(201, "")
            }
            ("POST", _) => {
                self.uploads.push(Vec::new());
                respond(202, "").header("Location", format!("{}?state=s", self.uploads.len() - 1))
            }
            (method, ["blobs", "uploads", id]) => {
                assert_eq!(query("state"), "s");
                let upload = &mut self.uploads[id.parse::<usize>().unwrap()];
                upload.extend(&request.bytes);
                let status = match method {
                    "GET" => 204,
                    "PATCH" => 202,
                    _ if Digest::of(upload).to_string() == query("digest") => {
                        self.blobs.insert((repository, query("digest")));
                        201
                    }
                    _ => 400,
                };
                respond(status, "")
                    .header("Location", format!("{}?state=s", url.path()))
                    .header("Range", format!("0-{}", upload.len().saturating_sub(1)))
            }
            ("PUT", ["manifests", tag]) => {
                self.manifests
                    .insert(format!("{repository}:{tag}"), request.bytes.clone());
                respond(201, "")
            }
            _ => respond(404, ""),
        }
    }

    /// Keeps the first bytes of a request, and closes the connection.
    fn cut(&mut self, request: &Request, length: usize) -> Response {
        let mut part = request.clone();
        part.bytes.truncate(length);
        self.serve(&part);
        Response {
            raw: Some(Vec::new()),
            ..Response::default()
        }
    }
}

fn url(request: &Request) -> Url {
    Url::parse(&format!("http://registry{}", request.path)).unwrap()
}

fn parameters(request: &Request, name: &str) -> Vec<String> {
    let url = url(request);
    let matching = url.query_pairs().filter(|(key, _)| key == name);
    matching.map(|(_, value)| value.into_owned()).collect()
}

/// A store with an image of one layer, and a registry to push it to.
struct Setup {
    _directory: TempDir,
    store: Store,
    options: PullOptions,
    sample: SampleImage,
    image: crate::Image,
    registry: FakeRegistry,
    storage: Arc<Mutex<Storage>>,
}

impl Setup {
    /// The registry behaves well, except where `fault` returns a response.
    fn new(
        fault: impl Fn(&Request, &mut Storage) -> Option<Response> + Send + Sync + 'static,
    ) -> Setup {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path()).unwrap();
        let options = PullOptions {
            credentials: CredentialSource::Given(Credentials::Basic {
                username: "me".to_owned(),
                password: "it".to_owned(),
            }),
            attempts: 3,
            ..PullOptions::default()
        };
        let sample = SampleImage::new(&[&vec![7; 600_000]]);
        let image = pull_sample(&store, &sample);
        let storage = Arc::<Mutex<Storage>>::default();
        let shared = Arc::clone(&storage);
        let registry = FakeRegistry::start(move |request| {
            let mut storage = shared.lock().unwrap();
            fault(request, &mut storage).unwrap_or_else(|| storage.serve(request))
        });
        Setup {
            _directory: directory,
            store,
            options,
            sample,
            image,
            registry,
            storage,
        }
    }

    /// Tags and pushes the image, and returns the last state of its layer.
    fn push(&self, name: &str) -> Result<UploadState> {
        let reference = format!("{}/{name}", self.registry.address).parse().unwrap();
        self.store.tag(&self.image, &reference).unwrap();
        let last = RefCell::new(UploadState::Waiting);
        let pushed = push(&self.store, &reference, &self.options, &|event| {
            if let PushEvent::Layer { state, .. } = event {
                last.replace(state);
            }
        })?;
        assert_eq!(pushed.digest, self.sample.digest());
        assert_eq!(
            self.storage.lock().unwrap().manifests[name],
            self.sample.manifest
        );
        Ok(last.into_inner())
    }

    /// How many bytes of the layer each request that carried a part of it left out.
    fn offsets(&self) -> Vec<usize> {
        let size = self.sample.blobs[&self.sample.layers[0].to_string()].len();
        let requests = self.registry.requests();
        requests
            .iter()
            .filter(|request| is_layer(request))
            .map(|request| size - request.bytes.len())
            .collect()
    }
}

fn pull_sample(store: &Store, sample: &SampleImage) -> crate::Image {
    let sample = sample.clone();
    let origin = FakeRegistry::start(move |request| sample.serve(request));
    let options = PullOptions {
        credentials: CredentialSource::Anonymous,
        ..PullOptions::default()
    };
    let name = format!("{}/app:1", origin.address).parse().unwrap();
    crate::pull(store, &name, &options, &NoProgress).unwrap()
}

fn is_layer(request: &Request) -> bool {
    request.bytes.len() > 10_000
}

/// Applies `fault` to the first request that carries the layer.
fn once(
    fault: impl Fn(&Request, &mut Storage) -> Response,
) -> impl Fn(&Request, &mut Storage) -> Option<Response> {
    let is_due = Mutex::new(true);
    move |request, storage| {
        (is_layer(request) && std::mem::take(&mut *is_due.lock().unwrap()))
            .then(|| fault(request, storage))
    }
}

/// Issues tokens that are their scopes, and accepts those that allow the request. The repository
/// `secret` can't be read.
fn with_tokens(request: &Request) -> Option<Response> {
    if url(request).path() == "/token" {
        let scopes = parameters(request, "scope").join(" ");
        return Some(
            if scopes.contains("secret:pull") && !scopes.contains("secret:pull,push") {
                respond(401, "")
            } else {
                respond(200, format!(r#"{{"token":"{scopes} "}}"#))
            },
        );
    }
    let repository = request.path.split('/').nth(2).unwrap();
    let token = request
        .headers
        .get("authorization")
        .cloned()
        .unwrap_or_default();
    let sources = parameters(request, "from");
    let allowed = token.contains(&format!("repository:{repository}:pull,push"))
        && sources
            .iter()
            .all(|source| token.contains(&format!("repository:{source}:pull")));
    (!allowed).then(|| challenge(request))
}

fn challenge(request: &Request) -> Response {
    let repository = request.path.split('/').nth(2).unwrap();
    let realm = format!("http://{}/token", request.headers["host"]);
    respond(401, "").header(
        "WWW-Authenticate",
        format!(r#"Bearer realm="{realm}",scope="repository:{repository}:pull""#),
    )
}

#[test]
fn a_layer_is_uploaded_once_and_then_mounted_with_a_second_token() {
    let setup = Setup::new(|request, _| with_tokens(request));
    assert_eq!(setup.push("old:1").unwrap(), UploadState::Pushed);
    assert_eq!(setup.push("old:2").unwrap(), UploadState::Exists);
    let from = "old".to_owned();
    assert_eq!(setup.push("new:1").unwrap(), UploadState::Mounted { from });
    assert_eq!(setup.offsets(), [0]);
    let tokens = setup.registry.requests_for("/token");
    let scopes: Vec<String> = tokens
        .iter()
        .map(|token| parameters(token, "scope").join(" & "))
        .collect();
    let expected = [
        "repository:old:pull,push",
        "repository:old:pull,push",
        "repository:new:pull,push",
        "repository:new:pull,push & repository:old:pull",
    ];
    assert_eq!(scopes, expected);
}

#[test]
fn a_small_blob_is_sent_with_the_request_that_completes_it() {
    let setup = Setup::new(|_, _| None);
    setup.push("app:1").unwrap();
    let mut uploads = setup.registry.requests_for("/uploads/");
    uploads.retain(|request| !request.bytes.is_empty());
    uploads.sort_by_key(|request| request.bytes.len());
    let methods: Vec<&str> = uploads.iter().map(|request| &*request.method).collect();
    assert_eq!(methods, ["PUT", "PATCH"], "the config, and the layer");
}

#[test]
fn the_name_of_the_cluster_is_never_looked_up() {
    let setup = Setup::new(|_, _| None);
    let name = "cluster.local/web:1".parse().unwrap();
    setup.store.tag(&setup.image, &name).unwrap();
    let pushed = push(&setup.store, &name, &setup.options, &|_| {}).map(drop);
    let pulled = crate::pull(&setup.store, &name, &setup.options, &NoProgress).map(drop);
    for error in [pushed, pulled].map(Result::unwrap_err) {
        assert!(error.to_string().contains("push --cluster"), "{error}");
    }
}

#[test]
fn a_layer_that_cannot_be_mounted_is_uploaded() {
    let setup = Setup::new(|request, _| with_tokens(request));
    for name in ["secret", "never-pushed"] {
        let name = format!("{}/{name}:1", setup.registry.address);
        setup
            .store
            .tag(&setup.image, &name.parse().unwrap())
            .unwrap();
    }
    assert_eq!(setup.push("new:1").unwrap(), UploadState::Pushed);
    assert_eq!(
        setup.storage.lock().unwrap().uploads.len(),
        2,
        "the upload that the mount started is used"
    );
}

#[test]
fn a_broken_upload_continues_where_the_registry_says() {
    // After one byte, the registry's answer is the same as after none.
    for (kept, expected) in [
        (300_000, &[0, 300_000][..]),
        (usize::MAX, &[0]),
        (1, &[0, 0]),
        (0, &[0, 0]),
    ] {
        let setup = Setup::new(once(move |request, storage| storage.cut(request, kept)));
        assert_eq!(setup.push("app:1").unwrap(), UploadState::Pushed);
        assert_eq!(setup.offsets(), expected, "{kept}");
    }
}

#[test]
fn an_upload_that_the_registry_has_forgotten_starts_again() {
    let broken = once(|request, storage| storage.cut(request, 300_000));
    let setup = Setup::new(move |request, storage| match request.method.as_str() {
        "GET" => Some(respond(404, "")),
        _ => broken(request, storage),
    });
    assert_eq!(setup.push("app:1").unwrap(), UploadState::Pushed);
    assert_eq!(setup.offsets(), [0, 0]);
}

#[test]
fn a_token_that_expires_during_an_upload_is_renewed() {
    let expired = once(|request, storage| {
        storage.cut(request, 1000);
        challenge(request)
    });
    let setup = Setup::new(move |request, storage| {
        with_tokens(request).or_else(|| expired(request, storage))
    });
    assert_eq!(setup.push("app:1").unwrap(), UploadState::Pushed);
    assert_eq!(setup.offsets(), [0, 1000]);
    assert_eq!(setup.registry.requests_for("/token").len(), 2);
}

#[test]
fn a_busy_registry_is_asked_again() {
    for (method, part) in [
        ("HEAD", "blobs"),
        ("POST", "uploads"),
        ("PATCH", "uploads"),
        ("PUT", "digest"),
        ("PUT", "manifests"),
    ] {
        let is_due = Mutex::new(true);
        let setup = Setup::new(move |request, _| {
            let matches = request.method == method && request.path.contains(part);
            (matches && std::mem::take(&mut *is_due.lock().unwrap()))
                .then(|| respond(429, "").header("Retry-After", 0))
        });
        assert_eq!(
            setup.push("app:1").unwrap(),
            UploadState::Pushed,
            "{method} {part}"
        );
    }
}

#[test]
fn another_server_gets_the_upload_but_no_credentials() {
    let other = FakeRegistry::start(challenge);
    let location = format!("http://{}/v2/app/upload", other.address);
    let setup = Setup::new(move |request, _| {
        let elsewhere = || respond(202, "").header("Location", &location);
        with_tokens(request).or_else(|| (request.method == "POST").then(elsewhere))
    });
    let error = setup.push("app:1").unwrap_err();
    assert!(
        error.to_string().contains("does not get your credentials"),
        "{error}"
    );
    assert!(!other.requests().is_empty());
    for request in other.requests() {
        assert_eq!(request.headers.get("authorization"), None);
    }
}

#[test]
fn the_tag_is_not_changed_if_a_layer_fails() {
    for (status, kind, words) in [
        (403, ErrorKind::Unauthorized, "may push"),
        (500, ErrorKind::Invalid, "push blob"),
    ] {
        let setup = Setup::new(move |request, _| is_layer(request).then(|| respond(status, "")));
        let error = setup.push("app:1").unwrap_err();
        assert!(
            error.kind() == kind && error.to_string().contains(words),
            "{error}"
        );
        assert!(setup.registry.requests_for("manifests").is_empty());
    }
}
