//! Gives a container that has exited to a later request with the same settings. A node does that
//! for the next task of a service that was stopped.

use spec::mount::MountSource;
use sys::files::Durable;

use crate::base::Base;
use crate::container::lifecycle::{change, create, remove};
use crate::error::{Error, Result};
use crate::image::defaults::merge;
use crate::image::{self, Images};
use crate::record::lifecycle::Input;
use crate::record::request::RunSpec;
use crate::record::{MountKind, Record, id, records};
use crate::state::json;

pub(crate) fn reuse(base: &Base, name: &str, spec: &RunSpec) -> Result<Record> {
    let layout = &base.layout;
    let (_lock, old) = change::lock(base, name)?;
    let record = with_request(base, &old, spec)?;

    let mut state = remove::open_state(base, &old)?;
    if state.get().run().is_some() || state.get().is_being_removed() {
        return Err(Error::State {
            operation: "reuse",
            object: format!("container {}", old.name),
            why: "it is running, or is being removed".to_owned(),
        });
    }
    remove::end_run(base, &mut state)?;
    // This comes first, so that the new owner can never take the old exit for its own.
    state.apply(Input::Reused)?;

    let is_renamed = record.name != old.name;
    if is_renamed {
        remove::take_name(base, &record.name, &old.id)?;
        json::sync_parent(&layout.name(&record.name))?;
    }
    json::write(&layout.record(&old.id), &record, Durable::Yes)?;
    if is_renamed {
        records::drop_name(layout, &old.name, &old.id)?;
    }
    Ok(record)
}

/// Returns the record for a new request. The image and the volumes stay.
fn with_request(base: &Base, old: &Record, spec: &RunSpec) -> Result<Record> {
    let image = Images::new(base).get_for(&old.image_id, spec.platform.as_deref())?;
    let env = create::environment(&spec.env_files, &spec.container.env)?;
    let merged = merge(&image::config(&image), spec, env, create::labels(spec)?)?;

    let mut record = Record {
        process: merged.process,
        labels: merged.labels,
        spec: create::by_id(base, spec)?,
        ..old.clone()
    };
    if let Some(name) = &spec.name {
        id::check_name(name)?.clone_into(&mut record.name);
    }

    // Each task has its own files for secrets and configs.
    for mount in &mut record.mounts {
        let requested = spec
            .container
            .mounts
            .iter()
            .find(|requested| requested.target == mount.target);
        if let MountKind::Bind { source, .. } = &mut mount.kind
            && let Some(MountSource::Bind { source: new, .. }) = requested.map(|one| &one.source)
        {
            source.clone_from(new);
        }
    }
    Ok(record)
}
