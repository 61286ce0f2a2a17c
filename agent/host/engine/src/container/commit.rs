//! Creates an image from a container.

use std::fs::File;

use images::{Image, LayerOptions};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::base::Base;
use crate::container::Containers;
use crate::container::files::writable_layer::own_mount_points;
use crate::error::{Error, Result};
use crate::events::{self, Event};
use crate::image::Images;
use crate::image::import::{NewImage, describe, names};
use crate::record::{MountKind, Record, Status, records, running};
use crate::rootfs;
use crate::run;
use crate::state::json;
use crate::state::lock::Lock;

impl Containers<'_> {
    /// Creates an image from the files and the configuration of a container. Volumes are not
    /// included. With `pause`, a running container is paused while its files are read.
    ///
    /// # Errors
    /// No such container, an invalid name or instruction, or I/O errors such as a full disk.
    pub fn commit(&self, container: &str, new: &NewImage, pause: bool) -> Result<Image> {
        let names = names(new)?;
        let record = records::find(&self.base.layout, container)?;
        let _lock = Lock::wait(&self.base.layout.container(&record.id))?
            .ok_or_else(|| Error::container(container))?;
        let store = self.base.store()?;
        let parent = Images::new(self.base).get(&record.image_id)?;
        let mut config = Images::new(self.base).document(&parent.id)?;
        inherit(&mut config["config"], &record);
        let command = record.process.args().join(" ");
        let mut layers = store.layers_of(&parent)?;
        describe(&mut config, &layers, &command, new, Timestamp::now())?;

        let snapshot = rootfs::snapshot(self.base, &record, "commit")?;
        let options = LayerOptions {
            exclude: own_mount_points(&record, &snapshot)?,
            ..LayerOptions::default()
        };
        let lease = store.lease(&format!("commit of container {}", record.name))?;
        if pause {
            pause_for_commit(self.base, &record)?;
        }
        let layer = store.layer_from_snapshot(&snapshot, &layers, &options, &lease);
        resume(self.base, &record.id)?;
        layers.push(layer?);
        let image = store.create_image(config, &layers, &names)?;
        events::record(
            self.base,
            Event::container("commit", &record).with("imageID", &image.id),
        );
        Images::new(self.base).record_tags(&image, &names);
        Ok(image)
    }
}

/// Pauses a running container. The mark lets the next command resume it if this process is killed.
fn pause_for_commit(base: &Base, record: &Record) -> Result<()> {
    let status = running::status(&base.runtime, &record.id);
    if status.is_none_or(|status| status.status != Status::Running) {
        return Ok(());
    }
    let mark = base.layout.pause_mark(&record.id);
    File::create(&mark).map_err(Error::io("write", &mark))?;
    run::pause(base, record)
}

/// Resumes a container if a commit or a snapshot has paused it. The caller holds the container's
/// lock.
pub(crate) fn resume(base: &Base, id: &str) -> Result<()> {
    let mark = base.layout.pause_mark(id);
    if mark.exists()
        && running::status(&base.runtime, id).is_some_and(|status| status.status == Status::Paused)
        && let Some(record) = records::read(&base.layout, id)?
    {
        run::resume(base, &record)?;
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
