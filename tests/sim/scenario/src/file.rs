//! The operator's compose file. There is only one, whatever name it is deployed under.

use std::fmt;

use crate::observation::{Container, Mount, Owner};

/// The number of images, which are tagged `v0`, `v1` and so on.
pub const IMAGES: u32 = 3;

/// The port on which sites are published.
pub const SITE_PORT: u16 = 8080;

/// The service without a volume.
pub(crate) const WEB: &str = "web";
/// The job that `web` may wait for. It mounts nothing, and names its volume in `DATABASE`.
pub const MIGRATION: &str = "migrate";

/// The names that the service with the volume can have.
pub(crate) const WRITERS: [&str; 2] = ["db", "store"];

/// A compose file with a service that writes to a volume, one that doesn't, and a one-off tool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    pub(crate) version: Version,
    /// The name of the service with the volume.
    pub(crate) writer: &'static str,
    pub(crate) volume: VolumeKey,
    /// The `extra-copies` of `x-replicate`; 0 leaves that key out.
    pub(crate) copies: u32,
    pub(crate) failover: bool,
    pub(crate) backup: bool,
    /// Whether a failed update is rolled back automatically.
    pub(crate) auto_rollback: bool,
    /// Whether a stack publishes `web` as the site `<stack>.test`.
    pub(crate) site: bool,
    /// Whether `web` waits for a job that raises the schema of the data to its version.
    pub(crate) migration: bool,
}

/// A version of the application.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    /// The number of the version.
    pub number: u32,
    /// Whether its containers exit at once, without writing anything.
    pub is_broken: bool,
}

/// How the file names its volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VolumeKey {
    Data,
    Files,
    /// It has a `name`, which is the same for every stack and project.
    Named,
    /// It is the volume `data` of the stack `shop`, with `external: true`.
    External,
}

/// A change of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Edit {
    Version(Version),
    Writer(&'static str),
    Volume(VolumeKey),
    Copies(u32),
    Failover(bool),
    Backup(bool),
    AutoRollback(bool),
    Site(bool),
    Migration(bool),
}

/// The parts of the file that depend on the driver.
#[derive(Clone, Debug)]
pub struct FileSettings {
    /// The image, without a tag.
    pub image: String,
    /// A directory that every container gets as `/shared`. It must be below `/dev`, so that
    /// mounting it ties no service to a node.
    pub shared: String,
    /// The directory for backups.
    pub backups: String,
    /// The interval of replication, such as `1s`.
    pub replicate_every: &'static str,
    /// The delay before a task is restarted.
    pub restart_delay: &'static str,
}

impl Default for File {
    fn default() -> File {
        File {
            version: Version {
                number: 1,
                is_broken: false,
            },
            writer: WRITERS[0],
            volume: VolumeKey::Data,
            copies: 0,
            failover: false,
            backup: false,
            auto_rollback: false,
            site: false,
            migration: false,
        }
    }
}

impl File {
    pub(crate) fn apply(&mut self, edit: Edit) {
        match edit {
            Edit::Version(version) => self.version = version,
            Edit::Writer(name) => self.writer = name,
            Edit::Volume(key) => self.volume = key,
            Edit::Copies(copies) => self.copies = copies,
            Edit::Failover(is_on) => self.failover = is_on,
            Edit::Backup(is_on) => self.backup = is_on,
            Edit::AutoRollback(is_on) => self.auto_rollback = is_on,
            Edit::Site(is_on) => self.site = is_on,
            Edit::Migration(is_on) => self.migration = is_on,
        }
    }

    /// Returns the full name of the volume in a stack or project.
    pub(crate) fn volume_name(&self, owner: &str) -> String {
        match self.volume {
            VolumeKey::Data => format!("{owner}_data"),
            VolumeKey::Files => format!("{owner}_files"),
            VolumeKey::Named => "ledger".to_owned(),
            VolumeKey::External => "shop_data".to_owned(),
        }
    }

    /// Returns the YAML. Each container finds its [`Container`] in the variable `WHO`.
    pub fn text(&self, owner: &Owner, settings: &FileSettings) -> String {
        let FileSettings {
            shared,
            restart_delay,
            ..
        } = settings;
        let who = |service: &str, mount| Container {
            owner: owner.clone(),
            service: service.to_owned(),
            version: self.version,
            mount,
        };
        let mount = Mount {
            volume: self.volume_name(owner.name()),
            is_shared: self.volume == VolumeKey::External,
        };
        let writer = self.writer;
        let who_writes = who(writer, Some(mount));
        let who_serves = who(WEB, None);
        let image = format!("{}:v{}", settings.image, self.version.image());
        let key = match self.volume {
            VolumeKey::Files => "files",
            VolumeKey::Data | VolumeKey::Named | VolumeKey::External => "data",
        };
        let on_failure = if self.auto_rollback {
            "rollback"
        } else {
            "pause"
        };
        let deploy = |order: &str| {
            format!(
                "deploy:
      placement: {{constraints: [node.role == worker]}}
      restart_policy: {{delay: {restart_delay}}}
      update_config: {{order: {order}, monitor: 500ms, failure_action: {on_failure}}}
      rollback_config: {{order: {order}, monitor: 500ms}}"
            )
        };
        let stop_first = deploy("stop-first");
        let start_first = deploy("start-first");
        let volume = self.volume_keys(owner, settings).join(", ");
        let site = match owner {
            Owner::Stack(name) if self.site => format!(
                "
      labels: {{mini.http.host: {name}.test, mini.http.probe-interval: 2s}}
    ports: [{{target: 80, published: {SITE_PORT}, mode: http}}]"
            ),
            _ => String::new(),
        };
        let migration = if self.migration {
            format!(
                "
    depends_on: {{{MIGRATION}: {{condition: service_completed_successfully}}}}
  {MIGRATION}:
    image: {image}
    environment: {{WHO: {}, DATABASE: {}}}
    depends_on: [{writer}]
    deploy: {{restart_policy: {{condition: on-failure, delay: {restart_delay}}}}}",
                who(MIGRATION, None),
                self.volume_name(owner.name())
            )
        } else {
            String::new()
        };
        // A project can't use the network of a stack that has its name, and would stop there.
        let networks = match owner {
            Owner::Project(name) => format!("networks: {{default: {{name: {name}_local}}}}\n"),
            _ => String::new(),
        };
        let secrets = if self.backup {
            "secrets: {keys: {content: RESTIC_PASSWORD=scenario}}\n"
        } else {
            ""
        };
        format!(
            "services:
  {writer}:
    image: {image}
    environment: {{WHO: {who_writes}}}
    volumes: ['{key}:/data', '{shared}:/shared']
    {stop_first}
  {WEB}:
    image: {image}
    environment: {{WHO: {who_serves}}}
    volumes: ['{shared}:/shared']
    {start_first}{site}{migration}
  tool:
    image: {image}
    command: ['true']
    profiles: [tools]
    depends_on: [{writer}]
volumes:
  {key}: {{{volume}}}
{networks}{secrets}"
        )
    }

    fn volume_keys(&self, owner: &Owner, settings: &FileSettings) -> Vec<String> {
        let mut keys = Vec::new();
        if matches!(self.volume, VolumeKey::Named | VolumeKey::External) {
            keys.push(format!("name: {}", self.volume_name(owner.name())));
        }
        if self.volume == VolumeKey::External {
            keys.push("external: true".to_owned());
        }
        if self.copies > 0 {
            let failover = if self.failover {
                ", failover: {max-age: 24h}"
            } else {
                ""
            };
            keys.push(format!(
                "x-replicate: {{extra-copies: {}, every: {}{failover}}}",
                self.copies, settings.replicate_every
            ));
        }
        if self.backup {
            keys.push(format!(
                "x-backup: {{repo: {}, schedule: '0 3 1 1 *', secret: keys}}",
                settings.backups
            ));
        }
        keys
    }
}

impl Version {
    /// Returns the number in the tag of its image.
    pub fn image(self) -> u32 {
        self.number % IMAGES
    }

    pub(crate) fn parse(text: &str) -> Option<Version> {
        let number = text.strip_suffix("-broken");
        Some(Version {
            number: number.unwrap_or(text).parse().ok()?,
            is_broken: number.is_some(),
        })
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = if self.is_broken { "-broken" } else { "" };
        write!(f, "{}{suffix}", self.number)
    }
}

impl VolumeKey {
    const ALL: [VolumeKey; 4] = [Self::Data, Self::Files, Self::Named, Self::External];

    fn word(self) -> &'static str {
        match self {
            VolumeKey::Data => "data",
            VolumeKey::Files => "files",
            VolumeKey::Named => "named",
            VolumeKey::External => "external",
        }
    }
}

impl Edit {
    pub(crate) fn parse(text: &str) -> Option<Edit> {
        let (key, value) = text.split_once('=')?;
        Some(match key {
            "version" => Edit::Version(Version::parse(value)?),
            "service" => Edit::Writer(WRITERS.into_iter().find(|name| *name == value)?),
            "volume" => Edit::Volume(VolumeKey::ALL.into_iter().find(|key| key.word() == value)?),
            "copies" => Edit::Copies(value.parse().ok()?),
            "failover" => Edit::Failover(value.parse().ok()?),
            "backup" => Edit::Backup(value.parse().ok()?),
            "migration" => Edit::Migration(value.parse().ok()?),
            "site" => Edit::Site(value.parse().ok()?),
            "auto-rollback" => Edit::AutoRollback(value.parse().ok()?),
            _ => return None,
        })
    }
}

impl fmt::Display for Edit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Edit::Version(version) => write!(f, "version={version}"),
            Edit::Writer(name) => write!(f, "service={name}"),
            Edit::Volume(key) => write!(f, "volume={}", key.word()),
            Edit::Copies(copies) => write!(f, "copies={copies}"),
            Edit::Failover(is_on) => write!(f, "failover={is_on}"),
            Edit::Backup(is_on) => write!(f, "backup={is_on}"),
            Edit::AutoRollback(is_on) => write!(f, "auto-rollback={is_on}"),
            Edit::Site(is_on) => write!(f, "site={is_on}"),
            Edit::Migration(is_on) => write!(f, "migration={is_on}"),
        }
    }
}
