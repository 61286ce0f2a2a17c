//! Volumes, volume mounts and bind mounts.

use std::collections::BTreeMap;
use std::path::Path;

use model::volume::{BackupPolicy, ReplicationPolicy};
use model::{MountKind, MountSpec, StackSpec, VolumePolicy};
use spec::suggest::did_you_mean;
use spec::volume::{VolumeOptions, VolumeSpec};

use super::files::Files;
use super::names::full;
use super::needs_server::{self, NEEDS_SERVER};
use super::protection;
use crate::error::{Fault, Result};
use crate::host;
use crate::location::Notes;
use crate::view::{Fields, ValueLocation, View};

pub(super) struct Volumes {
    stack: String,
    /// The top-level ones, by their keys.
    declared: BTreeMap<String, Volume>,
    /// The volumes that stand for bind mounts with `x-backup` or `x-replicate`, by their names.
    directories: BTreeMap<String, Directory>,
}

#[derive(PartialEq)]
struct Directory {
    path: String,
    backup: Option<BackupPolicy>,
    replication: Option<ReplicationPolicy>,
}

struct Volume {
    name: String,
    /// Whether it must exist already.
    external: bool,
    /// Labels for a new volume; empty for an external one.
    labels: BTreeMap<String, String>,
    /// What to mount as the volume; empty for a local directory.
    options: BTreeMap<String, String>,
    /// Its replication and backups, without its name.
    policy: Option<(ValueLocation, VolumePolicy)>,
    /// Why no service can have it.
    refused: Option<(ValueLocation, String)>,
}

impl Volumes {
    pub(super) fn read(
        section: Option<View<'_>>,
        stack: &str,
        secrets: &mut Files<'_>,
    ) -> Result<Volumes> {
        let mut volumes = BTreeMap::new();
        let entries = match &section {
            Some(section) => section.entries()?,
            None => Vec::new(),
        };
        for (key, view) in entries {
            let volume = if view.node.is_null() {
                Volume {
                    name: full(stack, &key.text),
                    external: false,
                    labels: StackSpec::labels(stack),
                    options: BTreeMap::new(),
                    policy: None,
                    refused: None,
                }
            } else {
                volume(&key.text, &view, stack, secrets)?
            };
            volumes.insert(key.text.clone(), volume);
        }
        Ok(Volumes {
            stack: stack.to_owned(),
            declared: volumes,
            directories: BTreeMap::new(),
        })
    }

    /// The volumes that one host can make, and the external ones.
    pub(super) fn of_host(self) -> Vec<host::Volume> {
        let volume = |(key, volume): (String, Volume)| {
            Some(host::Volume {
                key,
                name: volume.name,
                external: volume.external,
                spec: VolumeSpec {
                    labels: volume.labels,
                    options: VolumeOptions::new(volume.options).ok()?,
                },
            })
        };
        let usable = self
            .declared
            .into_iter()
            .filter(|(_, one)| one.refused.is_none());
        usable.filter_map(volume).collect()
    }

    /// The policies of the volumes among these mounts.
    pub(super) fn policies(&self, mounts: &[MountSpec]) -> Vec<VolumePolicy> {
        let of_directory = |mount: &MountSpec| {
            let name = mount.directory_volume.clone()?;
            let directory = self.directories.get(&name)?;
            Some(VolumePolicy {
                source: name,
                backup: directory.backup.clone(),
                replication: directory.replication,
            })
        };
        let mounted = self
            .declared
            .values()
            .filter(|volume| mounts.iter().any(|mount| mount.source == volume.name));
        mounted
            .filter_map(|volume| {
                Some(VolumePolicy {
                    source: volume.name.clone(),
                    ..volume.policy.clone()?.1
                })
            })
            .chain(mounts.iter().filter_map(of_directory))
            .collect()
    }

    pub(super) fn warn_of_unused_policies(&self, used: &[&VolumePolicy], notes: &Notes) {
        let unused = self.declared.values().filter(|volume| {
            !notes.only_outline && used.iter().all(|used| used.source != volume.name)
        });
        for (location, _) in unused.flat_map(|volume| &volume.policy) {
            notes.warn(
                location.at,
                &location.path,
                "no service mounts it, so it is neither replicated nor backed up",
            );
        }
    }

    pub(super) fn mounts(
        &mut self,
        view: &View<'_>,
        secrets: &mut Files<'_>,
    ) -> Result<Vec<MountSpec>> {
        let mut mounts = Vec::new();
        for item in view.items()? {
            let mut mount = self.mount(&item)?;
            self.protect_directory(&item.fields()?, &mut mount, secrets)?;
            mounts.push(mount);
        }
        Ok(mounts)
    }

    /// Gives a bind mount with `x-backup` or `x-replicate` the volume that stands for its
    /// directory.
    fn protect_directory(
        &mut self,
        item: &Fields<'_>,
        mount: &mut MountSpec,
        secrets: &mut Files<'_>,
    ) -> Result<()> {
        let back_up = protection::given(item, "x-backup")?;
        let replicate = protection::given(item, "x-replicate")?;
        let Some(view) = back_up.as_ref().or(replicate.as_ref()) else {
            return Ok(());
        };
        if mount.kind() != MountKind::Bind {
            return Err(
                view.fault("is for bind mounts; a volume has it under the top-level `volumes`")
            );
        } else if mount.read_only {
            return Err(view.fault("belongs to a mount that writes to the directory"));
        }
        if view.on_host() {
            for view in back_up.iter().chain(&replicate) {
                needs_server::warn(view, NEEDS_SERVER);
            }
            return Ok(());
        }

        let mut directory = Directory {
            path: mount.source.clone(),
            backup: None,
            replication: None,
        };
        if let Some(view) = &replicate {
            let policy = protection::replication(view)?;
            let sources = view.notes.bind_sources.borrow();
            let written = sources.get(&mount.source);
            if written.is_some_and(|written| written.starts_with(['/', '~'])) {
                return Err(view.fault(
                    "a path of the node stays on that node; use a relative path or a volume",
                ));
            }
            directory.replication = Some(policy);
        }
        let last = Path::new(&mount.source).file_name().unwrap_or_default();
        let mut key = last.to_string_lossy().into_owned();
        if let Some(view) = &back_up {
            let fields = view.fields()?;
            key = fields.maybe("volume", View::string)?.unwrap_or(key);
            let policy = protection::backup(fields, secrets)?;
            if Path::new(&policy.to).starts_with(&directory.path) {
                return Err(view.fault(
                    "`repo` is inside the directory, so a restore would replace its own backups",
                ));
            }
            directory.backup = Some(policy);
        }
        let name = full(&self.stack, &key);
        let is_taken = self.declared.values().any(|volume| volume.name == name)
            || (self.directories.get(&name)).is_some_and(|other| *other != directory);
        if is_taken || key.is_empty() || spec::mount::volume_name(&name).is_err() {
            return Err(view.fault(format!(
                "the directory would be backed up as volume `{name}`, but that name is taken or invalid; choose another one with `volume: NAME`"
            )));
        }
        mount.labels = StackSpec::labels(&self.stack);
        mount.directory_volume = Some(name.clone());
        self.directories.insert(name, directory);
        Ok(())
    }

    fn mount(&self, view: &View<'_>) -> Result<MountSpec> {
        let fields = view.fields()?;
        let kinds = [
            ("bind", MountKind::Bind),
            ("volume", MountKind::Volume),
            ("tmpfs", MountKind::Tmpfs),
            ("image", MountKind::Image),
        ];
        let kind = fields.maybe("type", |view| match view.text()? {
            "cluster" | "npipe" => Err(view
                .fault("mounts of this type are not supported: use bind, volume, tmpfs or image")),
            _ => view.choice(&kinds),
        })?;
        let source = fields.get("source");
        let target = fields.or_default("target", View::string)?;
        let mut mount = MountSpec {
            target,
            read_only: fields.or_default("read_only", View::boolean)?,
            create_source: kind == Some(MountKind::Bind),
            // Set below.
            kind: 0,
            source: String::new(),
            propagation: String::new(),
            not_recursive: false,
            no_copy: false,
            labels: BTreeMap::new(),
            driver_options: BTreeMap::new(),
            external: false,
            tmpfs_bytes: 0,
            tmpfs_mode: None,
            // Only the key `tmpfs` of a service has them.
            tmpfs_options: Vec::new(),
            directory_volume: None,
            files: None,
            part: fields.or_default("image", image_subpath)?,
        };
        fields.get("x-backup");
        fields.get("x-replicate");
        fields.maybe("bind", |view| bind(view, &mut mount))?;
        fields.maybe("volume", |view| options(view, &mut mount))?;
        fields.maybe("tmpfs", |view| memory(view, &mut mount))?;
        fields.unsupported(&[("consistency", "mounts are always consistent")]);
        fields.finish()?;
        if mount.target.is_empty() {
            return Err(view.fault("must have `target`, the path in the container"));
        }
        let Some(kind) = kind else {
            return Err(view.fault("`type` must be bind, volume, tmpfs or image"));
        };
        mount.kind = kind as i32;
        match (kind, source) {
            (MountKind::Bind | MountKind::Files, Some(source)) => mount.source = source.string()?,
            (MountKind::Bind | MountKind::Files, None) => {
                return Err(view.fault("must have `source`, the path on the node"));
            }
            (MountKind::Image, Some(source)) => {
                mount.source = source.string()?;
                mount.read_only = true;
            }
            (MountKind::Image, None) => {
                return Err(view.fault("must have `source`, the name of the image"));
            }
            (MountKind::Volume, Some(source)) => self.name(&source, &mut mount)?,
            (MountKind::Tmpfs, Some(source)) => {
                return Err(source.fault("a tmpfs mount has no `source`"));
            }
            (MountKind::Volume | MountKind::Tmpfs, None) => {}
        }
        mount.config().map_err(|why| view.fault(why))?;
        Ok(mount)
    }

    fn name(&self, source: &View<'_>, mount: &mut MountSpec) -> Result<()> {
        let text = source.text()?;
        let Some(volume) = self.declared.get(text) else {
            let hint = did_you_mean(text, self.declared.keys().map(String::as_str));
            let why = format!(
                "volume `{text}` does not exist: add it to `volumes` at the top level, or write ./{text} for a directory{hint}"
            );
            return Err(source.fault(why));
        };
        if let Some((location, why)) = &volume.refused {
            if !source.notes.only_printed {
                return Err(location.fault(why));
            }
            source.notes.warn(location.at, &location.path, why.clone());
        }
        mount.source = volume.name.clone();
        mount.external = volume.external;
        mount.driver_options = volume.options.clone();
        let own = std::mem::take(&mut mount.labels);
        mount.labels = volume.labels.clone();
        mount.labels.extend(own);
        Ok(())
    }
}

fn image_subpath(view: &View<'_>) -> Result<Option<String>> {
    let fields = view.fields()?;
    let subpath = fields.maybe("subpath", View::string)?;
    fields.finish()?;
    Ok(subpath.filter(|subpath| !subpath.is_empty()))
}

fn volume(short: &str, view: &View<'_>, stack: &str, secrets: &mut Files<'_>) -> Result<Volume> {
    let fields = view.fields()?;
    let external = fields.or_default("external", View::boolean)?;
    let name = fields.maybe("name", View::string)?;
    let mut labels = fields.or_default("labels", View::pairs)?;
    let driver = fields.get("driver");
    let options = fields.get("driver_opts");
    let policy = protection::policy(&fields, secrets)?.map(|policy| (view.location(), policy));
    fields.finish()?;
    if external {
        return Ok(Volume {
            name: name.unwrap_or_else(|| short.to_owned()),
            external,
            labels: BTreeMap::new(),
            options: BTreeMap::new(),
            policy,
            refused: None,
        });
    }
    let foreign = driver.map(|view| -> Result<_> { Ok((view.location(), view.text()?)) });
    let foreign = foreign.transpose()?.filter(|(_, name)| *name != "local");
    let refused = foreign.map(|(location, name)| {
        let why = format!(
            "volume driver `{name}` is not supported: use `local`, whose `driver_opts` can mount NFS, CIFS and whatever else the nodes can mount"
        );
        (location, why)
    });
    let options = match (options, &refused) {
        (Some(view), None) => {
            let options = view.pairs()?;
            VolumeOptions::new(options.clone()).map_err(|why| view.fault(why))?;
            options
        }
        _ => BTreeMap::new(),
    };
    labels.extend(StackSpec::labels(stack));
    Ok(Volume {
        name: name.unwrap_or_else(|| full(stack, short)),
        external,
        labels,
        policy,
        options,
        refused,
    })
}

fn bind(view: &View<'_>, mount: &mut MountSpec) -> Result<(), Fault> {
    let fields = view.fields()?;
    let words = [
        "rprivate", "private", "rshared", "shared", "rslave", "slave",
    ];
    let choices = words.map(|word| (word, word));
    if let Some(propagation) = fields.maybe("propagation", |view| view.choice(&choices))? {
        mount.propagation = propagation.to_owned();
    }
    if let Some(create) = fields.maybe("create_host_path", View::boolean)? {
        mount.create_source = create;
    }
    if let Some(recursive) = fields.get("recursive") {
        let words = ["enabled", "disabled", "writable", "readonly"];
        match recursive.choice(&words.map(|word| (word, word)))? {
            "disabled" => mount.not_recursive = true,
            "writable" if mount.read_only => {
                return Err(recursive.fault(
                    "mounts below a read-only mount are always read-only too; use `disabled`, and mount the other directories separately",
                ));
            }
            _ => {}
        }
    }
    fields.unsupported(&[("selinux", "SELinux labels are not supported")]);
    fields.finish()
}

fn options(view: &View<'_>, mount: &mut MountSpec) -> Result<(), Fault> {
    let fields = view.fields()?;
    mount.no_copy = fields.or_default("nocopy", View::boolean)?;
    mount.labels = fields.or_default("labels", View::pairs)?;
    mount.part = fields.maybe("subpath", View::string)?.or(mount.part.take());
    fields.finish()
}

fn memory(view: &View<'_>, mount: &mut MountSpec) -> Result<(), Fault> {
    let fields = view.fields()?;
    mount.tmpfs_bytes = fields.or_default("size", View::bytes)?;
    mount.tmpfs_mode = fields.maybe("mode", View::mode)?;
    fields.finish()
}
