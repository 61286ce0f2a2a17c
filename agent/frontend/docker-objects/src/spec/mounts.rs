//! Mounts, secrets and configs of a container.

use bollard_stubs::models as docker;
use model::{FileKind, FileReference, MountKind, MountSpec};

use crate::error::{Invalid, Result};
use crate::names::Names;
use crate::object::{number, read_map, refuse, show_map, signed, some};

pub(super) fn read(mount: docker::Mount) -> Result<MountSpec> {
    let kind = match mount.typ {
        None | Some(docker::MountType::BIND) => MountKind::Bind,
        Some(docker::MountType::VOLUME) => MountKind::Volume,
        Some(docker::MountType::TMPFS) => MountKind::Tmpfs,
        Some(docker::MountType::IMAGE) => MountKind::Image,
        Some(other) => {
            let message = format!("mounts of Type {other} are not supported");
            return Err(Invalid::new(message));
        }
    };
    let bind = mount.bind_options.unwrap_or_default();
    let volume = mount.volume_options.unwrap_or_default();
    let tmpfs = mount.tmpfs_options.unwrap_or_default();
    let driver = volume.driver_config.unwrap_or_default();
    let driver_name = driver.name.and_then(some);
    refuse(&[
        (
            "ReadOnlyNonRecursive",
            bind.read_only_non_recursive == Some(true),
        ),
        (
            "ReadOnlyForceRecursive",
            bind.read_only_force_recursive == Some(true),
        ),
        (
            "VolumeOptions.Subpath",
            volume.subpath.and_then(some).is_some(),
        ),
        (
            "a volume driver other than local",
            driver_name.is_some_and(|name| name != "local"),
        ),
    ])?;
    let tmpfs_options = tmpfs.options.into_iter().flatten();
    Ok(MountSpec {
        directory_volume: None,
        files: None,
        part: mount.image_options.and_then(|image| some(image.subpath?)),
        external: false,
        kind: kind.into(),
        source: mount.source.unwrap_or_default(),
        target: mount.target.unwrap_or_default(),
        read_only: mount.read_only.unwrap_or_default() || kind == MountKind::Image,
        propagation: bind
            .propagation
            .map(|propagation| propagation.to_string())
            .unwrap_or_default(),
        no_copy: volume.no_copy.unwrap_or_default(),
        tmpfs_bytes: number("TmpfsOptions.SizeBytes", tmpfs.size_bytes)?,
        tmpfs_mode: some(number("TmpfsOptions.Mode", tmpfs.mode)?),
        labels: read_map(volume.labels),
        driver_options: read_map(driver.options),
        create_source: bind.create_mountpoint.unwrap_or_default(),
        not_recursive: bind.non_recursive.unwrap_or_default(),
        tmpfs_options: tmpfs_options.map(|option| option.join("=")).collect(),
    })
}

pub(super) fn show(mount: &MountSpec) -> docker::Mount {
    let driver = |options| docker::MountVolumeOptionsDriverConfig {
        name: Some("local".to_owned()),
        options: Some(options),
    };
    let split = |option: &String| option.splitn(2, '=').map(str::to_owned).collect();
    docker::Mount {
        typ: Some(match mount.kind() {
            MountKind::Bind | MountKind::Files => docker::MountType::BIND,
            MountKind::Volume => docker::MountType::VOLUME,
            MountKind::Tmpfs => docker::MountType::TMPFS,
            MountKind::Image => docker::MountType::IMAGE,
        }),
        source: some(mount.source.clone()),
        target: Some(mount.target.clone()),
        read_only: some(mount.read_only),
        bind_options: some(docker::MountBindOptions {
            propagation: some(mount.propagation.as_str()).and_then(|text| text.parse().ok()),
            non_recursive: some(mount.not_recursive),
            create_mountpoint: some(mount.create_source),
            ..docker::MountBindOptions::default()
        }),
        volume_options: some(docker::MountVolumeOptions {
            no_copy: some(mount.no_copy),
            labels: show_map(&mount.labels),
            driver_config: show_map(&mount.driver_options).map(driver),
            subpath: None,
        }),
        tmpfs_options: some(docker::MountTmpfsOptions {
            size_bytes: some(signed(mount.tmpfs_bytes)),
            mode: mount.tmpfs_mode.map(i64::from),
            options: some(mount.tmpfs_options.iter().map(split).collect()),
        }),
        image_options: some(docker::MountImageOptions {
            subpath: mount.part.clone(),
        }),
        ..docker::Mount::default()
    }
}

pub(super) fn read_secret(
    secret: docker::TaskSpecContainerSpecSecrets,
    names: &Names,
) -> Result<FileReference> {
    let source = [secret.secret_id, secret.secret_name];
    read_file(FileKind::Secret, source, secret.file, names)
}

pub(super) fn read_config(
    config: docker::TaskSpecContainerSpecConfigs,
    names: &Names,
) -> Result<FileReference> {
    refuse(&[("Configs.Runtime", config.runtime.is_some())])?;
    let file = config.file.map(|file| docker::TaskSpecContainerSpecFile {
        name: file.name,
        uid: file.uid,
        gid: file.gid,
        mode: file.mode,
    });
    let source = [config.config_id, config.config_name];
    read_file(FileKind::Config, source, file, names)
}

/// `source` has the ID and the name, of which one is enough.
fn read_file(
    kind: FileKind,
    source: [Option<String>; 2],
    file: Option<docker::TaskSpecContainerSpecFile>,
    names: &Names,
) -> Result<FileReference> {
    let source = source
        .into_iter()
        .flatten()
        .find_map(some)
        .unwrap_or_default();
    let source = names
        .file(kind, &source)
        .map_or(source.as_str(), |(_, name)| name);
    let file = file.ok_or_else(|| Invalid::new(format!("{kind} {source}: File is missing")))?;
    Ok(FileReference {
        source: source.to_owned(),
        target: file.name.unwrap_or_default(),
        uid: file.uid.unwrap_or_default(),
        gid: file.gid.unwrap_or_default(),
        mode: file.mode,
    })
}

pub(super) fn show_secret(
    secret: &FileReference,
    names: &Names,
) -> docker::TaskSpecContainerSpecSecrets {
    let known = names.file(FileKind::Secret, &secret.source);
    docker::TaskSpecContainerSpecSecrets {
        file: Some(show_file(secret)),
        secret_id: known.map(|(id, _)| id.to_owned()),
        secret_name: Some(secret.source.clone()),
    }
}

pub(super) fn show_config(
    config: &FileReference,
    names: &Names,
) -> docker::TaskSpecContainerSpecConfigs {
    let known = names.file(FileKind::Config, &config.source);
    let file = show_file(config);
    docker::TaskSpecContainerSpecConfigs {
        file: Some(docker::TaskSpecContainerSpecFile1 {
            name: file.name,
            uid: file.uid,
            gid: file.gid,
            mode: file.mode,
        }),
        runtime: None,
        config_id: known.map(|(id, _)| id.to_owned()),
        config_name: Some(config.source.clone()),
    }
}

/// Converts a file reference to Docker's form. All defaults are filled in, because Go's clients
/// would send back a missing mode as 0.
fn show_file(file: &FileReference) -> docker::TaskSpecContainerSpecFile {
    let or = |text: &str, default: &str| Some(some(text).unwrap_or(default).to_owned());
    docker::TaskSpecContainerSpecFile {
        name: or(&file.target, &file.source),
        uid: or(&file.uid, "0"),
        gid: or(&file.gid, "0"),
        mode: Some(file.mode.unwrap_or(0o444)),
    }
}
