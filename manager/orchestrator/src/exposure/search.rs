//! Lists the keys of a cluster, and finds them in secrets, configs and services.

use std::fmt;

use model::{Cluster, ClusterBackups, Config, Secret, SecretSpec, ServiceSpec, TaskSpec, http};
use prost::Message;
use safeguards::backup::{Keys, Location};
use store::View;

/// A key of this length is found anywhere in a text. A shorter one is only found as a whole value,
/// because it could be part of another word, and because one file could test a list of guesses.
const DISTINCTIVE_LENGTH: usize = 20;

/// The purpose of a key of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyKind {
    /// Decrypts the cluster's backups.
    BackupPassword,
    /// Reads, replaces and deletes the cluster's backups in S3.
    StoreKey,
    /// Signs the certificates of nodes and of deploy keys.
    Root,
    /// Adds a manager.
    ManagerToken,
    /// Adds a worker.
    WorkerToken,
    /// Decrypts the disk of a manager.
    UnlockKey,
}

impl KeyKind {
    /// Returns whether objects are searched for it. Workers know their token.
    pub(super) fn is_guarded(self) -> bool {
        self != KeyKind::WorkerToken
    }

    /// Returns whether its holder can read all keys of the later kinds.
    pub(super) fn opens_state(self) -> bool {
        matches!(self, KeyKind::BackupPassword | KeyKind::Root)
    }
}

impl fmt::Display for KeyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            KeyKind::BackupPassword => "the password of the cluster's backups",
            KeyKind::StoreKey => "the S3 key of the cluster's backups",
            KeyKind::Root => "the root key",
            KeyKind::ManagerToken => "the join token for managers",
            KeyKind::WorkerToken => "the join token for workers",
            KeyKind::UnlockKey => "the unlock key",
        })
    }
}

#[derive(PartialEq, Eq)]
pub(super) struct Key {
    pub(super) kind: KeyKind,
    pub(super) value: String,
}

impl Key {
    /// Returns the keys that a cluster has now, in the order of their kinds.
    pub(super) fn all(cluster: &Cluster) -> Vec<Key> {
        let backups = cluster.backups.as_deref();
        let mut keys = backups.map(Key::of_backups).unwrap_or_default();
        keys.extend(Key::list(&[
            (KeyKind::Root, &cluster.root.key_pem),
            (KeyKind::ManagerToken, secret_of(&cluster.tokens.manager)),
            (KeyKind::WorkerToken, secret_of(&cluster.tokens.worker)),
            (KeyKind::UnlockKey, &cluster.unlock_key),
        ]));
        keys
    }

    /// Returns the keys of backups whose settings have been checked.
    pub(super) fn of_backups(backups: &ClusterBackups) -> Vec<Key> {
        Key::in_secret(&backups.secret, &backups.policy.to)
    }

    /// Returns the keys in the secret of backups that go `to` a repository.
    pub(super) fn in_secret(secret: &SecretSpec, to: &str) -> Vec<Key> {
        let text = String::from_utf8_lossy(&secret.data);
        let keys = Location::parse(to)
            .and_then(|location| Keys::parse(&text, &location))
            .unwrap_or_default();
        Key::list(&[
            (KeyKind::BackupPassword, &keys.password),
            (KeyKind::StoreKey, &keys.secret_access_key),
        ])
    }

    fn list(values: &[(KeyKind, &str)]) -> Vec<Key> {
        let set = values.iter().filter(|(_, value)| !value.is_empty());
        set.map(|&(kind, value)| Key {
            kind,
            value: value.to_owned(),
        })
        .collect()
    }

    /// Names an object that has this key, now or in a version that a rollback could restore.
    pub(super) fn holder(&self, view: &View) -> Option<String> {
        if let Some(file) = self.files(view).first() {
            return Some(file.to_string());
        }

        let services = view.services().iter();
        let deployments = view.deployments().iter();
        let in_spec = services
            .flat_map(|service| std::iter::once(&service.spec).chain(service.previous.as_deref()))
            .chain(deployments.flat_map(|deployment| &deployment.spec.services))
            .find(|spec| self.is_in_service(spec))
            .map(|spec| &spec.name);
        let name = in_spec.or_else(|| {
            let mut revisions = view.revisions().iter();
            let found = revisions.find(|revision| self.is_in(&revision.task, &revision.task));
            found.map(|revision| &revision.service_name)
        })?;
        Some(format!("service `{name}`"))
    }

    /// Returns the secrets and configs that have this key.
    pub(super) fn files<'a>(&self, view: &'a View) -> Vec<File<'a>> {
        let secrets = view.secrets().iter().map(|secret| File::Secret(secret));
        let configs = view.configs().iter().map(|config| File::Config(config));
        let all = secrets.chain(configs);
        all.filter(|file| self.is_in_file(file)).collect()
    }

    pub(super) fn is_in_file(&self, file: &File<'_>) -> bool {
        let text = String::from_utf8_lossy(match file {
            File::Secret(secret) => &secret.spec.data,
            File::Config(config) => &config.spec.data,
        });
        if self.value.len() >= DISTINCTIVE_LENGTH {
            return text.contains(&self.value);
        }

        let is_assigned = |variable: &&str| {
            let mut lines = text
                .lines()
                .rev()
                .map(|line| line.trim().trim_start_matches("export "));
            let value = lines.find_map(|line| line.strip_prefix(*variable));
            value.is_some_and(|value| {
                value == self.value || value.trim_matches(['"', '\'']) == self.value
            })
        };
        text.trim() == self.value
            || ["RESTIC_PASSWORD=", "AWS_SECRET_ACCESS_KEY="]
                .iter()
                .any(is_assigned)
    }

    pub(super) fn is_in_service(&self, spec: &ServiceSpec) -> bool {
        self.is_in(spec, &spec.task)
    }

    /// Searches all `settings` for a long key, and the variables of their `task` for a short one.
    fn is_in(&self, settings: &impl Message, task: &TaskSpec) -> bool {
        if self.value.len() >= DISTINCTIVE_LENGTH {
            return String::from_utf8_lossy(&settings.encode_to_vec()).contains(&self.value);
        }
        let variables = task.container.env.iter();
        variables
            .filter_map(|variable| variable.split_once('='))
            .any(|(_, value)| value == self.value)
    }
}

/// Returns the last part of a join token. The rest is public, and changes with the root.
fn secret_of(token: &str) -> &str {
    token.rsplit_once('-').map_or(token, |(_, secret)| secret)
}

/// A secret or a config.
pub(super) enum File<'a> {
    Secret(&'a Secret),
    Config(&'a Config),
}

impl File<'_> {
    /// Returns whether the nodes of a service get this file.
    pub(super) fn is_used_by(&self, service: &ServiceSpec) -> bool {
        let container = &service.task.container;
        match self {
            File::Secret(secret) => {
                let mounted = container.secrets.iter().map(|file| file.source.as_str());
                let backups = service.volumes.iter().flat_map(|policy| &policy.backup);
                mounted
                    .chain(backups.map(|backup| backup.secret.as_str()))
                    .chain(http::secrets(&service.labels))
                    .any(|name| name == secret.spec.name || name == secret.id)
            }
            File::Config(config) => {
                let mut mounted = container.configs.iter();
                mounted.any(|file| file.source == config.spec.name || file.source == config.id)
            }
        }
    }
}

impl fmt::Display for File<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            File::Secret(secret) => write!(f, "secret `{}`", secret.spec.name),
            File::Config(config) => write!(f, "config `{}`", config.spec.name),
        }
    }
}
