//! Creates images from containers and from tar archives.

use std::fs::File;
use std::io::Read;

use images::{Image, Layer, LayerOptions, Platform, Reference};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::container::records;
use crate::container::{MountKind, Record, Status};
use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::events::Event;
use crate::files::rootfs;
use crate::files::writable_layer::own_mount_points;
use crate::image;
use crate::oci::run;
use crate::state::json;
use crate::state::lock::Lock;

/// How a new image is named and described.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NewImage {
    /// The name of the image, as `REPOSITORY[:TAG]`. Without a name, the image is untagged.
    pub name: Option<String>,
    /// The author of the image.
    pub author: Option<String>,
    /// The comment in its history.
    pub message: Option<String>,
    /// Dockerfile instructions that change its configuration, such as `CMD ["sh"]`.
    pub changes: Vec<String>,
}

impl Engine {
    /// Creates an image from the files and the configuration of a container. Volumes are not
    /// included. With `pause`, a running container is paused while its files are read.
    ///
    /// # Errors
    /// No such container, an invalid name or instruction, or I/O errors such as a full disk.
    pub fn commit(&self, container: &str, new: &NewImage, pause: bool) -> Result<Image> {
        let names = names(new)?;
        let record = records::find(&self.layout, container)?;
        let _lock = Lock::wait(&self.layout.container(&record.id))?
            .ok_or_else(|| Error::container(container))?;
        let store = self.store()?;
        let base = self.image(&record.image_id)?;
        let mut config = self.image_document(&base.id)?;
        inherit(&mut config["config"], &record);
        let command = record.process.args().join(" ");
        let mut layers = store.layers_of(&base)?;
        describe(&mut config, &layers, &command, new, Timestamp::now())?;

        let snapshot = rootfs::snapshot(self, &record, "commit")?;
        let options = LayerOptions {
            exclude: own_mount_points(&record, &snapshot)?,
            ..LayerOptions::default()
        };
        let lease = store.lease(&format!("commit of container {}", record.name))?;
        if pause {
            pause_for_commit(self, &record)?;
        }
        let layer = store.layer_from_snapshot(&snapshot, &layers, &options, &lease);
        resume(self, &record.id)?;
        layers.push(layer?);
        let image = store.create_image(config, &layers, &names)?;
        self.record_event(Event::container("commit", &record).with("imageID", &image.id));
        self.record_tags(&image, &names);
        Ok(image)
    }

    /// Creates an image with one layer from a tar archive of a root file system. `platform` is
    /// `os/arch[/variant]`; the default is this host's.
    ///
    /// # Errors
    /// An invalid name, platform or instruction, a damaged archive, or I/O errors such as a full
    /// disk.
    pub fn import(
        &self,
        archive: impl Read + Send,
        new: &NewImage,
        platform: Option<&str>,
    ) -> Result<Image> {
        let names = names(new)?;
        let platform = match platform {
            Some(platform) => platform.parse().map_err(images::Error::from)?,
            None => Platform::host(),
        };
        let mut config = json!({"os": platform.os, "architecture": platform.architecture});
        if let Some(variant) = platform.variant {
            config["variant"] = json!(variant);
        }
        describe(&mut config, &[], "", new, Timestamp::now())?;
        let store = self.store()?;
        let lease = store.lease("import")?;
        let layer = store.import_layer(archive, &lease)?;
        let image = store.create_image(config, &[layer], &names)?;
        let id = image.id.to_string();
        self.record_event(Event::image("import", &id, &id));
        self.record_tags(&image, &names);
        Ok(image)
    }
}

fn names(new: &NewImage) -> Result<Vec<Reference>> {
    new.name.iter().map(|name| image::parse_tag(name)).collect()
}

/// Pauses a running container. The mark lets the next command resume it if this process is killed.
fn pause_for_commit(engine: &Engine, record: &Record) -> Result<()> {
    let status = run::status(&engine.runtime, &record.id);
    if status.is_none_or(|status| status.status != Status::Running) {
        return Ok(());
    }
    let mark = engine.layout.pause_mark(&record.id);
    File::create(&mark).map_err(Error::io("write", &mark))?;
    run::pause(engine, record)
}

/// Resumes a container if a commit or a snapshot has paused it. The caller holds the container's
/// lock.
pub(crate) fn resume(engine: &Engine, id: &str) -> Result<()> {
    let mark = engine.layout.pause_mark(id);
    if mark.exists()
        && run::status(&engine.runtime, id).is_some_and(|status| status.status == Status::Paused)
        && let Some(record) = records::read(&engine.layout, id)?
    {
        run::resume(engine, &record)?;
    }
    json::remove(&mark)
}

/// Sets what the container has of its own in the `config` object of its image.
fn inherit(config: &mut Value, record: &Record) {
    if !config.is_object() {
        *config = json!({});
    }
    let process = &record.process;
    let request = &record.spec.container;
    config["Entrypoint"] = json!(process.entrypoint);
    config["Cmd"] = json!(process.command);
    config["Env"] = json!(process.env);
    config["User"] = json!(process.user);
    config["Labels"] = json!(record.labels);
    if request.workdir.is_some() {
        config["WorkingDir"] = json!(process.workdir);
    }
    if request.stop_signal.is_some() {
        config["StopSignal"] = json!(process.stop_signal);
    }
    if let Some(check) = &record.health {
        config["Healthcheck"] = dockerfile::health_json(check);
    }
    for exposed in &record.exposed {
        for port in exposed.first..=exposed.last {
            config["ExposedPorts"][format!("{port}/{}", exposed.protocol)] = json!({});
        }
    }
    for mount in &record.mounts {
        if let MountKind::Volume {
            anonymous: true, ..
        } = mount.kind
        {
            config["Volumes"][mount.target.to_string_lossy().as_ref()] = json!({});
        }
    }
}

/// Applies the changes to an image's configuration, and adds the history of one layer on top of
/// `parents`.
fn describe(
    config: &mut Value,
    parents: &[Layer],
    created_by: &str,
    new: &NewImage,
    now: Timestamp,
) -> Result<()> {
    let changed: Option<dockerfile::Config> =
        serde_json::from_value(config["config"].take()).map_err(invalid_config)?;
    let mut changed = changed.unwrap_or_default();
    dockerfile::apply_changes(&mut changed, &new.changes)
        .map_err(|error| Error::Invalid(error.to_string()))?;
    config["config"] = json!(changed);
    config["created"] = json!(now);

    let mut step = json!({"created": now, "created_by": created_by});
    if let Some(author) = &new.author {
        step["author"] = json!(author);
        config["author"] = json!(author);
    }
    if let Some(message) = &new.message {
        step["comment"] = json!(message);
    }
    let mut history = match config["history"].take() {
        Value::Array(history) if !history.is_empty() => history,
        // Other tools match steps and layers by their position.
        _ => vec![json!({}); parents.len()],
    };
    history.push(step);
    config["history"] = json!(history);
    Ok(())
}

fn invalid_config(error: serde_json::Error) -> Error {
    Error::Invalid(format!(
        "the configuration of the image is invalid: {error}"
    ))
}
