//! Credentials as `docker login` and `minictl login` leave them: `config.json`, and the helper
//! programs it names.

mod helper;

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, fchown};
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use sys::files::{Draft, Durable};

use crate::auth::{CredentialSource, Credentials};
use crate::reference::{DEFAULT_REGISTRY, Reference};

/// A credentials file, a helper program or the name of a registry can't be used.
#[derive(Debug, thiserror::Error)]
#[error("{object}: {reason}")]
pub struct Error {
    /// The file or setting.
    pub object: String,
    /// What is wrong with it.
    pub reason: String,
}

type Result<T, E = Error> = std::result::Result<T, E>;

/// Docker's key for `docker.io`.
const DEFAULT_REGISTRY_KEY: &str = "https://index.docker.io/v1/";

/// The fields of the file that we use.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ConfigFile {
    auths: BTreeMap<String, Entry>,
    creds_store: String,
    cred_helpers: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Entry {
    auth: String,
    username: String,
    password: String,
    identitytoken: String,
    registrytoken: String,
}

impl std::fmt::Debug for Entry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Entry")
    }
}

/// The default path of the file: `$DOCKER_CONFIG/config.json`, or else `~/.docker/config.json`.
fn default_path() -> Option<PathBuf> {
    let set = |name| std::env::var_os(name).filter(|value| !value.is_empty());
    let directory = set("DOCKER_CONFIG")
        .map(PathBuf::from)
        .or_else(|| set("HOME").map(|home| Path::new(&home).join(".docker")))?;
    Some(directory.join("config.json"))
}

impl ConfigFile {
    /// The credential helper for the registry.
    fn helper_for(&self, registry: &str) -> Option<&str> {
        let own = self
            .cred_helpers
            .iter()
            .find(|(key, _)| key_matches(key, registry))
            .map(|(_, helper)| helper.as_str());
        own.or((!self.creds_store.is_empty()).then_some(self.creds_store.as_str()))
    }
}

/// Where credentials are stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CredentialLocation {
    /// Unencrypted in this file.
    File(PathBuf),
    /// The credential helper `docker-credential-NAME` keeps them.
    Helper(String),
}

/// The credentials for `registry` from a source.
pub fn find(registry: &str, source: &CredentialSource) -> Result<Credentials> {
    let path = match source {
        CredentialSource::Anonymous => return Ok(Credentials::Anonymous),
        CredentialSource::Given(credentials) => return Ok(credentials.clone()),
        CredentialSource::ByRegistry(all) => {
            return Ok(all.get(registry).cloned().unwrap_or(Credentials::Anonymous));
        }
        CredentialSource::Provider(provider) => {
            return provider.credentials(registry).map_err(|error| Error {
                object: format!("credentials for {registry}"),
                reason: error.to_string(),
            });
        }
        CredentialSource::DockerConfig => default_path(),
        CredentialSource::File(path) => Some(path.clone()),
    };
    path.map_or(Ok(Credentials::Anonymous), |path| load(&path, registry))
}

/// Loads the credentials for `registry` (as in a reference: `docker.io`, `localhost:5000`) from the
/// file at `path` or its helper.
///
/// # Errors
/// [`Error`] if the file can't be read or parsed, or its helper program fails.
pub fn load(path: &Path, registry: &str) -> Result<Credentials> {
    let fail = |reason| configuration_error(path, reason);
    let config = parse_file(path)?;
    if let Some(helper) = config.helper_for(registry) {
        let found = helper::get(helper, key(registry)).map_err(|why| fail(why.to_string()))?;
        if found != Credentials::Anonymous {
            return Ok(found);
        }
    }
    let entry = config
        .auths
        .iter()
        .find(|(key, _)| key_matches(key, registry));
    entry.map_or(Ok(Credentials::Anonymous), |(key, entry)| {
        credentials(entry).map_err(|reason| fail(format!("entry {key:?} {reason}")))
    })
}

/// Stores a user name and a password for the registry, in the file or with the helper that the file
/// names.
///
/// # Errors
/// [`Error`] if the file can't be changed, or its helper program fails.
pub fn store(
    path: &Path,
    registry: &str,
    username: &str,
    password: &str,
) -> Result<CredentialLocation> {
    if username.contains(':') {
        return Err(configuration_error(
            path,
            "can't store a user name that contains a colon".to_owned(),
        ));
    }
    let config = parse_file(path)?;
    let (entry, location) = match config.helper_for(registry) {
        Some(helper) => {
            let secret = json!({
                "ServerURL": key(registry),
                "Username": username,
                "Secret": password,
            });
            helper::store(helper, &secret.to_string())
                .map_err(|reason| configuration_error(path, reason))?;
            // The empty entry shows that the helper has credentials.
            (json!({}), CredentialLocation::Helper(helper.to_owned()))
        }
        None => {
            let pair = STANDARD.encode(format!("{username}:{password}"));
            (
                json!({ "auth": pair }),
                CredentialLocation::File(path.to_owned()),
            )
        }
    };
    change(path, |auths| {
        auths.retain(|known, _| !key_matches(known, registry));
        auths.insert(key(registry).to_owned(), entry);
    })?;
    Ok(location)
}

/// Removes the credentials for the registry. Returns whether there were any.
///
/// # Errors
/// [`Error`] if the file can't be changed, or its helper program fails.
fn erase(path: &Path, registry: &str) -> Result<bool> {
    let config = parse_file(path)?;
    let mut known = config
        .auths
        .keys()
        .any(|known| key_matches(known, registry));
    if let Some(helper) = config.helper_for(registry) {
        let stored = helper::get(helper, key(registry))
            .map_err(|reason| configuration_error(path, reason))?;
        if stored != Credentials::Anonymous {
            helper::erase(helper, key(registry))
                .map_err(|reason| configuration_error(path, reason))?;
            known = true;
        }
    }
    if known {
        change(path, |auths| {
            auths.retain(|known, _| !key_matches(known, registry));
        })?;
    }
    Ok(known)
}

fn configuration_error(path: &Path, reason: impl ToString) -> Error {
    Error {
        object: format!("credentials file {}", path.display()),
        reason: reason.to_string(),
    }
}

/// Reads the file. A missing or empty file has no entries.
fn read(path: &Path) -> Result<Map<String, Value>> {
    match fs::read(path) {
        Ok(text) if text.trim_ascii().is_empty() => Ok(Map::new()),
        Ok(text) => serde_json::from_slice::<Option<_>>(&text)
            .map(Option::unwrap_or_default)
            .map_err(|error| parse_error(path, &error)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Map::new()),
        Err(error) => Err(configuration_error(path, format!("can't be read: {error}"))),
    }
}

/// The fields of the file that we use.
fn parse_file(path: &Path) -> Result<ConfigFile> {
    let content = without_nulls(Value::Object(read(path)?));
    serde_json::from_value(content).map_err(|error| parse_error(path, &error))
}

/// Removes fields that are null, which Docker treats as missing.
fn without_nulls(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let fields = fields.into_iter().filter(|(_, value)| !value.is_null());
            let fields = fields.map(|(name, value)| (name, without_nulls(value)));
            Value::Object(fields.collect())
        }
        other => other,
    }
}

fn parse_error(path: &Path, error: &serde_json::Error) -> Error {
    configuration_error(path, format!("is not Docker's config.json: {error}"))
}

/// Changes the entries of registries, and keeps the rest of the file. The file is replaced
/// atomically and under a lock.
fn change(path: &Path, change: impl FnOnce(&mut Map<String, Value>)) -> Result<()> {
    let written =
        |error: io::Error| configuration_error(path, format!("can't be written: {error}"));
    // If the path is a symlink, its target is replaced.
    let target = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let directory = target.parent().unwrap_or(Path::new("/"));
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)
        .map_err(written)?;
    let directory = File::open(directory).map_err(written)?;
    directory.lock().map_err(written)?;
    let mut config = read(&target)?;
    let auths = config.entry("auths").or_insert(Value::Null);
    if auths.is_null() {
        *auths = json!({});
    }
    match auths.as_object_mut() {
        Some(auths) => change(auths),
        None => {
            return Err(configuration_error(
                path,
                "has an \"auths\" that is not an object".to_owned(),
            ));
        }
    }
    replace(&target, &config).map_err(written)
}

/// Replaces the file by one that only its owner can read.
fn replace(path: &Path, config: &Map<String, Value>) -> io::Result<()> {
    let mut text = Vec::new();
    let indent = serde_json::ser::PrettyFormatter::with_indent(b"\t");
    config.serialize(&mut serde_json::Serializer::with_formatter(
        &mut text, indent,
    ))?;
    let mut new = Draft::new(path)?;
    new.write_all(&text)?;
    if let Ok(old) = fs::metadata(path) {
        // With sudo, the file still belongs to the user.
        fchown(&*new, Some(old.uid()), Some(old.gid()))?;
    }
    new.publish(Durable::Yes)
}

/// The host in a key of the file. Old keys are URLs.
fn host(key: &str) -> &str {
    let host = key
        .trim_start_matches("https://")
        .trim_start_matches("http://");
    host.split('/').next().unwrap_or_default()
}

/// Whether a host is Docker Hub under one of its names.
fn is_default(host: &str) -> bool {
    matches!(
        host,
        "docker.io" | "index.docker.io" | "registry-1.docker.io"
    )
}

/// Whether a key of the file is for the registry.
fn key_matches(key: &str, registry: &str) -> bool {
    let host = host(key);
    key == registry || host == registry || registry == DEFAULT_REGISTRY && is_default(host)
}

/// Docker's key for the registry.
fn key(registry: &str) -> &str {
    match registry {
        DEFAULT_REGISTRY => DEFAULT_REGISTRY_KEY,
        other => other,
    }
}

fn credentials(entry: &Entry) -> Result<Credentials, String> {
    if !entry.registrytoken.is_empty() {
        return Ok(Credentials::RegistryToken(entry.registrytoken.clone()));
    }
    if !entry.identitytoken.is_empty() {
        return Ok(Credentials::IdentityToken(entry.identitytoken.clone()));
    }
    if !entry.username.is_empty() {
        return Ok(Credentials::Basic {
            username: entry.username.clone(),
            password: entry.password.clone(),
        });
    }
    if entry.auth.is_empty() {
        return Ok(Credentials::Anonymous);
    }

    basic_credentials(&entry.auth)
}

/// Decodes the `auth` field of an entry; `None` if it is not `name:password` in base64.
pub fn decode_auth(text: &str) -> Option<Credentials> {
    basic_credentials(text).ok()
}

fn basic_credentials(text: &str) -> Result<Credentials, String> {
    let text = text.trim();
    let pair = STANDARD
        .decode(text)
        .or_else(|_| STANDARD_NO_PAD.decode(text.trim_end_matches('=')))
        .ok()
        .and_then(|bytes| String::from_utf8(bytes).ok())
        .ok_or("has an \"auth\" that is not base64")?;
    let (username, password) = pair
        .split_once(':')
        .ok_or("has an \"auth\" that is not name:password in base64")?;
    Ok(Credentials::Basic {
        username: username.to_owned(),
        password: password.trim_end_matches('\0').to_owned(),
    })
}

/// Parses the registry argument of `login`: `docker.io` if it is empty or another name of Docker
/// Hub, else a host with or without a port. `https://` and paths are ignored, because older tools
/// need them.
///
/// # Errors
/// [`Error`] if it can't be the registry of an image name.
pub fn registry_of(text: &str) -> Result<String> {
    let host = host(text);
    if text.is_empty() || is_default(host) {
        return Ok(DEFAULT_REGISTRY.to_owned());
    }
    let image: Option<Reference> = format!("{host}/image").parse().ok();
    match image {
        Some(image) if image.registry() == host => Ok(host.to_owned()),
        _ => Err(Error {
            object: format!("{text:?}"),
            reason: "not a valid registry address; use one such as registry.example.com or localhost:5000"
                .to_owned(),
        }),
    }
}

/// Removes the stored credentials for a registry. Returns whether there were any.
///
/// # Errors
/// [`Error`] if the file can't be changed, or its helper program fails.
pub fn log_out(registry: &str, source: &CredentialSource) -> Result<bool> {
    erase(&path_of(source)?, registry)
}

/// The file in which `login` stores credentials.
pub fn path_of(source: &CredentialSource) -> Result<PathBuf> {
    let path = match source {
        CredentialSource::File(path) => Some(path.clone()),
        _ => default_path(),
    };
    path.ok_or_else(|| Error {
        object: "the credentials file".to_owned(),
        reason: "can't be located: neither HOME nor DOCKER_CONFIG is set".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(json: &str, registry: &str) -> Result<Credentials> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("config.json");
        std::fs::write(&path, json).unwrap();
        load(&path, registry)
    }

    fn basic(username: &str, password: &str) -> Credentials {
        Credentials::Basic {
            username: username.to_owned(),
            password: password.to_owned(),
        }
    }

    #[test]
    fn entries_of_docker_login_are_read() {
        let hub = r#"{"auths":{"https://index.docker.io/v1/":{"auth":"dTpwOng="}}}"#;
        for (json, registry, expected) in [
            ("{}", "docker.io", Credentials::Anonymous),
            ("", "docker.io", Credentials::Anonymous),
            ("null\n", "docker.io", Credentials::Anonymous),
            (
                r#"{"auths":null,"credsStore":null,"credHelpers":null}"#,
                "a.com",
                Credentials::Anonymous,
            ),
            (
                r#"{"auths":{"a.com":{"auth":"dTpw","identitytoken":null},"b.com":null}}"#,
                "a.com",
                basic("u", "p"),
            ),
            (hub, "docker.io", basic("u", "p:x")),
            (hub, "localhost:5000", Credentials::Anonymous),
            (
                r#"{"auths":{"localhost:5000":{"auth":"dTpw"}}}"#,
                "localhost:5000",
                basic("u", "p"),
            ),
            (
                r#"{"auths":{"localhost:5000":{"auth":"dTpw"}}}"#,
                "localhost:5001",
                Credentials::Anonymous,
            ),
            (
                r#"{"auths":{"https://a.com/v2/":{"auth":"dTpwYQ="}}}"#,
                "a.com",
                basic("u", "pa"),
            ),
            (
                r#"{"auths":{"a.com":{"username":"u","password":"p"}}}"#,
                "a.com",
                basic("u", "p"),
            ),
            (
                r#"{"auths":{"a.com":{"identitytoken":"t"}}}"#,
                "a.com",
                Credentials::IdentityToken("t".into()),
            ),
            (
                r#"{"auths":{"a.com":{"registrytoken":"t"}}}"#,
                "a.com",
                Credentials::RegistryToken("t".into()),
            ),
            (
                r#"{"auths":{"a.com":{}},"HttpHeaders":{"X":"y"}}"#,
                "a.com",
                Credentials::Anonymous,
            ),
        ] {
            assert_eq!(
                found(json, registry).unwrap(),
                expected,
                "{json} {registry}"
            );
        }
    }

    #[test]
    fn errors_name_the_file_and_the_entry() {
        for (json, reason) in [
            ("{", "is not Docker's config.json"),
            (r#"{"auths":[]}"#, "is not Docker's config.json"),
            (r#"{"auths":{"a.com":{"auth":"%%%"}}}"#, "not base64"),
            (r#"{"auths":{"a.com":{"auth":"dXA="}}}"#, "name:password"),
            (
                r#"{"credsStore":"no-such-helper-here"}"#,
                "docker-credential-no-such-helper-here",
            ),
            (
                r#"{"credHelpers":{"a.com":"../x"}}"#,
                "not a valid program name",
            ),
        ] {
            let error = found(json, "a.com").unwrap_err().to_string();
            assert!(error.contains(reason), "{json}: {error}");
        }
    }

    #[test]
    fn a_login_changes_only_its_own_entry() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("config.json");
        let old = r#"{"HttpHeaders":{"X":"y"},"auths":{"https://a.com/v1/":{"auth":"eDp5"},"b.com":{"auth":"eDp5"}}}"#;
        fs::write(&path, old).unwrap();
        store(&path, "a.com", "u", "p:x").unwrap();
        assert_eq!(load(&path, "a.com").unwrap(), basic("u", "p:x"));
        store(&path, DEFAULT_REGISTRY, "u", "hub").unwrap();
        assert_eq!(load(&path, "docker.io").unwrap(), basic("u", "hub"));
        assert!(erase(&path, "a.com").unwrap());
        assert!(!erase(&path, "a.com").unwrap());
        let left: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        let expected = json!({
            "HttpHeaders": {"X": "y"},
            "auths": {"b.com": {"auth": "eDp5"}, DEFAULT_REGISTRY_KEY: {"auth": "dTpodWI="}},
        });
        assert_eq!(left, expected);
        assert!(
            store(&path, "a.com", "u:v", "p").is_err(),
            "it could not be read again"
        );
        let files = fs::read_dir(directory.path()).unwrap().count();
        assert_eq!(files, 1, "nothing is left beside the file");
    }

    #[test]
    fn a_login_fills_an_empty_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("config.json");
        for old in ["", r#"{"auths":null}"#] {
            fs::write(&path, old).unwrap();
            store(&path, "a.com", "u", "p").unwrap();
            assert_eq!(load(&path, "a.com").unwrap(), basic("u", "p"), "{old:?}");
        }
    }

    #[test]
    fn a_symlink_to_the_file_is_kept() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("real");
        let link = directory.path().join("link");
        fs::write(&path, "{}").unwrap();
        std::os::unix::fs::symlink(&path, &link).unwrap();
        store(&link, "a.com", "u", "p").unwrap();
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        assert_eq!(load(&path, "a.com").unwrap(), basic("u", "p"));
    }

    #[test]
    fn a_missing_file_is_not_an_error() {
        let nowhere = Path::new("/nonexistent/config.json");
        assert_eq!(load(nowhere, "a.com").unwrap(), Credentials::Anonymous);
    }

    #[test]
    fn registries_are_written_as_in_image_names() {
        for (text, expected) in [
            ("", Some("docker.io")),
            ("https://index.docker.io/v1/", Some("docker.io")),
            ("registry-1.docker.io", Some("docker.io")),
            ("localhost:5000", Some("localhost:5000")),
            (
                "https://registry.example.com/v2/",
                Some("registry.example.com"),
            ),
            ("registry", None),
            ("a b", None),
            // They begin like an address that was left out.
            ("/", None),
            ("/x", None),
            ("https://", None),
        ] {
            assert_eq!(registry_of(text).ok().as_deref(), expected, "{text}");
        }
    }
}
