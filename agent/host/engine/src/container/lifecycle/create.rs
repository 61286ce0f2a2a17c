//! Creating a container. It exists once its record is written. If this process is killed before
//! that, `heal` removes the rest: a directory without a record whose lock is free.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use images::Image;
use jiff::Timestamp;
use spec::environment;
use spec::health::HealthCheck;
use spec::mode::{Sharing, UsernsMode};
use spec::mount::{MountSource, MountSpec};
use spec::network::NetworkAttach;
use spec::volume::VolumeSpec;
use sys::files::Durable;

use crate::base::Base;
use crate::container::lifecycle::{connect, remove};
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::host;
use crate::image::defaults::{Merged, merge};
use crate::image::{self, Images};
use crate::isolation::{cdi, userns};
use crate::networking::links;
use crate::networking::plan::{NetworkPlan, plan};
use crate::oci::external_runtime;
use crate::oci::resources::{BlockDevices, resources};
use crate::record::env_file::read_env_file;
use crate::record::request::RunSpec;
use crate::record::{Mount, MountKind, Record, health, id, records, restart};
use crate::rootfs;
use crate::rootfs::mount_points::DOCKERENV;
use crate::state::json;
use crate::state::lock::Lock;
use crate::volume::{self, Volumes, copy_up, mounted};

pub(crate) fn create(base: &Base, spec: &RunSpec) -> Result<Record> {
    check(base, spec)?;
    let image = match &spec.image_id {
        Some(id) => Images::new(base).get_for(id, spec.platform.as_deref())?,
        None => {
            Images::new(base).provide(&spec.container.image, spec.platform.as_deref(), spec.pull)?
        }
    };
    for name in spec.container.mounts.iter().filter_map(MountSpec::image) {
        Images::new(base).provide(name, None, spec.pull)?;
    }
    let health = health_check(base, spec, &image)?;
    create_from(base, spec, &image, health)
}

/// Creates the container of a build step, whose image is not in the store.
pub(crate) fn create_step(base: &Base, spec: &RunSpec, image: &Image) -> Result<Record> {
    check(base, spec)?;
    create_from(base, spec, image, None)
}

fn create_from(
    base: &Base,
    spec: &RunSpec,
    image: &Image,
    health: Option<HealthCheck>,
) -> Result<Record> {
    let env = environment(&spec.env_files, &spec.container.env)?;
    let labels = labels(spec)?;
    let merged = merge(&image::config(image), spec, env, labels)?;
    let (id, lock) = claim(base)?;
    let made = make(base, spec, image, merged, health, &id);
    if made.is_err() {
        // Best effort: what cannot be removed now is removed by the next command.
        let _ = remove::remove_incomplete(base, &id);
    }
    drop(lock);
    made
}

/// Refuses contradicting options before anything is created.
fn check(base: &Base, spec: &RunSpec) -> Result<()> {
    if let Some(name) = &spec.name {
        id::check_name(name)?;
    }
    spec.container
        .check()
        .map_err(|why| Error::Invalid(why.to_string()))?;
    restart::check(spec.restart, spec)?;
    crate::isolation::rootless::check(spec)?;
    cdi::edits(&spec.container.devices)?;
    match plan(spec)? {
        NetworkPlan::Networks(endpoints) => {
            // On other networks, a linked container may come later.
            if endpoints[0].network == network::DEFAULT_NETWORK {
                for link in &spec.links {
                    links::target(base, &link.container)?;
                }
            }
            for endpoint in endpoints {
                connect::check_endpoint(base, &endpoint, spec.of_cluster)?;
            }
        }
        NetworkPlan::Container(other) => {
            records::find(&base.layout, &other)?;
        }
        NetworkPlan::Host | NetworkPlan::None => {}
    }
    for sharing in [&spec.container.pid.0, &spec.container.ipc.0] {
        if let Sharing::Container(other) = sharing {
            records::find(&base.layout, other)?;
        }
    }
    userns::check(spec)?;
    external_runtime::find(spec)?;
    // Only checked here; they are computed again at each start.
    resources(spec, base.host()?.cpus, &[], &BlockDevices::default())?;
    host::check_sets(&spec.container.resources)
}

/// The request's variables, resolved against our own.
pub(crate) fn environment(files: &[PathBuf], given: &[String]) -> Result<Vec<String>> {
    let mut all = Vec::new();
    for file in files {
        all.extend(read_env_file(file)?);
    }
    all.extend(given.iter().cloned());
    Ok(environment::resolve(&all, &|name| {
        std::env::var(name).ok()
    })?)
}

pub(super) fn labels(spec: &RunSpec) -> Result<BTreeMap<String, String>> {
    let mut all = Vec::new();
    for file in &spec.label_files {
        all.extend(read_env_file(file)?);
    }
    let mut labels = environment::labels(&all)?;
    labels.extend(spec.container.labels.clone());
    labels.extend(spec.shown_labels.clone());
    Ok(labels)
}

fn health_check(base: &Base, spec: &RunSpec, image: &Image) -> Result<Option<HealthCheck>> {
    let requested = spec.container.health.as_ref();
    let of_image = if requested.is_some_and(HealthCheck::is_disabled) {
        // This allows running an image whose health check is invalid.
        None
    } else {
        let config = base.store()?.read_blob(&image.id)?;
        health::of_image(&config, &spec.container.image)?
    };
    health::merge(requested, of_image)
}

/// Creates and locks the container's directory. While it is locked, `heal` leaves it alone.
fn claim(base: &Base) -> Result<(String, Lock)> {
    loop {
        let id = id::random_id()?;
        let path = base.layout.container(&id);
        // The environment and the output of a container may be confidential.
        DirBuilder::new()
            .mode(0o700)
            .create(&path)
            .map_err(Error::io("make", &path))?;
        // Before it is locked, another command may remove the directory as a leftover. Then try
        // another id.
        if let Some(lock) = Lock::wait(&path)? {
            return Ok((id, lock));
        }
    }
}

fn make(
    base: &Base,
    spec: &RunSpec,
    image: &Image,
    merged: Merged,
    health: Option<HealthCheck>,
    id: &str,
) -> Result<Record> {
    let layout = &base.layout;
    let name = name(base, spec, id)?;
    let rootfs = layout.file(id, "rootfs");
    fs::create_dir(&rootfs).map_err(Error::io("make", &rootfs))?;
    // These locks keep the volumes until the record says that they are in use.
    let mut reserved = Vec::new();
    let mounts = mounts(base, spec, &merged.volumes, id, &mut reserved)?;
    let mounted = mounted_images(base, spec, &mounts)?;
    let snapshot = base.store()?.prepare_with_mounts(id, image, &mounted)?;
    if !spec.build_step {
        for path in [snapshot.upper.join(DOCKERENV), layout.layer_id(id)] {
            fs::write(&path, "").map_err(Error::io("create", &path))?;
        }
    }
    fill_volumes(base, spec, &mounts, &snapshot)?;
    let allocated = match spec.userns {
        UsernsMode::Auto => Some(userns::allocate(layout)?),
        UsernsMode::Host => None,
    };
    let record = Record {
        id: id.to_owned(),
        name,
        created: Timestamp::now(),
        image: spec.container.image.clone(),
        image_id: image.id.to_string(),
        process: merged.process,
        labels: merged.labels,
        exposed: merged.exposed,
        mounts,
        health,
        spec: by_id(base, spec)?,
        cgroup_parent: spec
            .container
            .cgroup_parent
            .as_deref()
            .unwrap_or(&base.config.cgroup_parent)
            .trim_matches('/')
            .to_owned(),
        id_range: allocated.as_ref().map(|(range, _lock)| *range),
    };
    save(base, &record)?;
    events::record(base, Event::container("create", &record));
    Ok(record)
}

/// Writes the first record, after everything that it refers to is on the disk.
fn save(base: &Base, record: &Record) -> Result<()> {
    let layout = &base.layout;
    let id = &record.id;
    if record.spec.is_temporary() {
        let mark = layout.temporary_mark(id);
        fs::write(&mark, "").map_err(Error::io("create", &mark))?;
        return json::write(&layout.record(id), record, Durable::No);
    }
    base.store()?.sync_snapshot(id)?;
    json::sync_parent(&layout.name(&record.name))?;
    json::sync_parent(&layout.container(id))?;
    json::write(&layout.record(id), record, Durable::Yes)
}

/// The request with ids in place of the names of other containers, which may be renamed, and with
/// the path of its runtime.
pub(super) fn by_id(base: &Base, spec: &RunSpec) -> Result<RunSpec> {
    let mut spec = spec.clone();
    for attach in &mut spec.networks {
        if let NetworkAttach::Container(other) = attach {
            *other = records::find(&base.layout, other)?.id;
        }
    }
    for sharing in [&mut spec.container.pid.0, &mut spec.container.ipc.0] {
        if let Sharing::Container(other) = sharing {
            *other = records::find(&base.layout, other)?.id;
        }
    }
    spec.runtime = external_runtime::find(&spec)?.map(|path| path.display().to_string());
    Ok(spec)
}

fn name(base: &Base, spec: &RunSpec, id: &str) -> Result<String> {
    if let Some(name) = &spec.name {
        let name = id::check_name(name)?;
        return remove::take_name(base, name, id).map(|()| name.to_owned());
    }
    let mut attempt = 0;
    loop {
        let name = id::random_name(attempt)?;
        match records::take_name(&base.layout, &name, id) {
            Ok(()) => return Ok(name),
            Err(Error::NameTaken { .. }) if attempt < 100 => attempt += 1,
            Err(error) => return Err(error),
        }
    }
}

/// The requested mounts, those of `--volumes-from`, then the image's other volumes. Creates the
/// volumes.
fn mounts(
    base: &Base,
    spec: &RunSpec,
    of_image: &[PathBuf],
    id: &str,
    reserved: &mut Vec<Lock>,
) -> Result<Vec<Mount>> {
    let mut mounts: Vec<Mount> = Vec::new();
    for requested in &spec.container.mounts {
        mounts.push(mount(base, requested, id, reserved)?);
    }
    for from in &spec.volumes_from {
        let other = records::find(&base.layout, &from.container)?;
        for theirs in other.mounts {
            if matches!(theirs.kind, MountKind::Tmpfs { .. })
                || mounts.iter().any(|mount| mount.target == theirs.target)
            {
                continue;
            }
            if let MountKind::Volume { name, .. } = &theirs.kind {
                let lock = volume::reserve(&base.layout.volumes(), name)?;
                reserved.push(lock.ok_or_else(|| missing_volume(name))?);
            }
            mounts.push(Mount {
                read_only: theirs.read_only || from.read_only == Some(true),
                ..theirs
            });
        }
    }
    for target in of_image {
        if mounts.iter().any(|mount| mount.target == *target) {
            continue;
        }
        let anonymous = MountSpec {
            source: MountSource::Volume {
                name: None,
                nocopy: false,
                made: VolumeSpec::default(),
            },
            target: target.clone(),
            read_only: false,
            propagation: None,
            subpath: None,
        };
        mounts.push(mount(base, &anonymous, id, reserved)?);
    }
    Ok(mounts)
}

fn mount(base: &Base, requested: &MountSpec, id: &str, reserved: &mut Vec<Lock>) -> Result<Mount> {
    let kind = match &requested.source {
        MountSource::Bind { source, .. } if source == Path::new(spec::API_SOCKET) => {
            MountKind::Bind {
                source: api_socket(base)?,
                recursive: false,
            }
        }
        MountSource::Bind {
            source,
            create,
            recursive,
        } => {
            host::ensure_bind_source(source, *create)?;
            MountKind::Bind {
                source: source.clone(),
                recursive: *recursive,
            }
        }
        MountSource::Volume { name, made, .. } => {
            if let Some(name) = name
                && !base.layout.volumes().join(name).exists()
            {
                Volumes::new(base).refuse_held("mount", name)?;
            }
            let owner = name.is_none().then_some(id);
            let volume = Volumes::new(base).ensure(name.as_deref(), made, owner)?;
            let Some(lock) = volume::reserve(&base.layout.volumes(), &volume.name)? else {
                // Another command has just removed it.
                return mount(base, requested, id, reserved);
            };
            reserved.push(lock);
            volume.check_options(&made.options)?;
            MountKind::Volume {
                anonymous: name.is_none(),
                name: volume.name,
            }
        }
        MountSource::Tmpfs {
            size,
            mode,
            options,
        } => MountKind::Tmpfs {
            options: tmpfs_options(size.map(|size| size.0), *mode, options),
        },
        MountSource::Image { name, id } => MountKind::Image {
            name: name.clone(),
            id: Images::new(base)
                .get(id.as_ref().unwrap_or(name))?
                .id
                .to_string(),
        },
    };
    Ok(Mount {
        kind,
        target: requested.target.clone(),
        read_only: requested.read_only,
        subpath: requested.subpath.clone(),
        propagation: requested
            .propagation
            .clone()
            .unwrap_or_else(|| "rprivate".to_owned()),
    })
}

/// Finds the socket of Docker's API: that of `minid`, or else that of `mini-docker.socket`.
fn api_socket(base: &Base) -> Result<PathBuf> {
    let mut places = base.layout.api_sockets().into_iter();
    let found = places.find_map(|path| path.canonicalize().ok());
    found.ok_or_else(|| {
        let why = "`use_api_socket` needs Docker's API, which this host doesn't serve; run `systemctl enable --now mini-docker.socket`, or set `docker-socket` in minid.toml";
        Error::Invalid(why.to_owned())
    })
}

/// Returns the images among the mounts of a container, and refuses one that can't mount any.
fn mounted_images(base: &Base, spec: &RunSpec, mounts: &[Mount]) -> Result<Vec<Image>> {
    let ids: Vec<&str> = mounts.iter().filter_map(Mount::image_id).collect();

    // They reach it as descriptors, which can't be mapped to its IDs, nor go to another runtime.
    if !ids.is_empty()
        && (spec.userns == UsernsMode::Auto || external_runtime::find(spec)?.is_some())
    {
        return Err(Error::Invalid(
            "an image can't be mounted with --userns auto or with another runtime; copy its files into the container's image with `COPY --from`".to_owned(),
        ));
    }
    ids.into_iter()
        .map(|id| Images::new(base).get(id))
        .collect()
}

fn missing_volume(name: &str) -> Error {
    Error::NotFound {
        what: "volume",
        name: name.to_owned(),
    }
}

fn tmpfs_options(size: Option<u64>, mode: Option<u32>, given: &[String]) -> Vec<String> {
    let has = |word: &str| given.iter().any(|option| option == word);
    let mut options: Vec<String> = [("noexec", "exec"), ("nosuid", "suid"), ("nodev", "dev")]
        .into_iter()
        .filter(|(no, yes)| !has(no) && !has(yes))
        .map(|(no, _)| no.to_owned())
        .collect();
    options.extend(given.iter().cloned());
    options.extend(size.map(|size| format!("size={size}")));
    options.push(format!("mode={:o}", mode.unwrap_or(0o1777)));
    options
}

fn fill_volumes(
    base: &Base,
    spec: &RunSpec,
    mounts: &[Mount],
    snapshot: &images::Snapshot,
) -> Result<()> {
    let nocopy = |target: &Path| {
        spec.container.mounts.iter().any(|requested| {
            requested.target == target
                && matches!(requested.source, MountSource::Volume { nocopy: true, .. })
        })
    };
    let volumes: Vec<(&Mount, &str)> = mounts
        .iter()
        .filter(|mount| !nocopy(&mount.target))
        .filter_map(|mount| match &mount.kind {
            MountKind::Volume { name, .. } => Some((mount, name.as_str())),
            _ => None,
        })
        .collect();
    if volumes.is_empty() {
        return Ok(());
    }
    let root = rootfs::open(snapshot)?;
    for (mount, name) in volumes {
        if let Some(source) = copy_up::source(&root, &mount.target)? {
            fill(base, &source, mount, name)?;
        }
    }
    Ok(())
}

fn fill(base: &Base, source: &OwnedFd, mount: &Mount, name: &str) -> Result<()> {
    let target = &mount.target;
    let volumes = base.layout.volumes();
    let path = volumes.join(name);
    let missing = || missing_volume(name);
    let _lock = Lock::wait(&path)?.ok_or_else(missing)?;
    let volume = volume::get(&volumes, name)?.ok_or_else(missing)?;
    if volume.options.is_read_only() || volume.folder.is_some() {
        return Ok(());
    }
    let mounted = match &mount.subpath {
        Some(path) => Some(mounted::mount_subpath(base, &volume, path)?),
        None => mounted::mount(base, &volume)?,
    };
    match mounted {
        Some(mount) => {
            let data = format!("/proc/self/fd/{}/.", mount.as_raw_fd());
            copy_up::copy_up_shared(source, target, Path::new(&data))
        }
        None => copy_up::copy_up(source, target, &path),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tmpfs_is_restricted_unless_asked_otherwise() {
        fn check(size: Option<u64>, mode: Option<u32>, given: &[&str], expected: &str) {
            let given: Vec<String> = given.iter().map(|s| (*s).to_owned()).collect();
            assert_eq!(tmpfs_options(size, mode, &given).join(","), expected);
        }
        check(None, None, &[], "noexec,nosuid,nodev,mode=1777");
        check(
            Some(4096),
            Some(0o700),
            &["exec"],
            "nosuid,nodev,exec,size=4096,mode=700",
        );
        check(
            None,
            None,
            &["noexec", "uid=5"],
            "nosuid,nodev,noexec,uid=5,mode=1777",
        );
    }

    #[test]
    fn bind_sources() {
        let dir = tempfile::tempdir().unwrap();
        let missing = dir.path().join("a/b");
        assert!(
            host::ensure_bind_source(&missing, false)
                .unwrap_err()
                .to_string()
                .contains("does not exist")
        );
        host::ensure_bind_source(&missing, true).unwrap();
        assert!(missing.is_dir());
        host::ensure_bind_source(&missing, false).unwrap();
    }
}
