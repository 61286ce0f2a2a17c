//! Finds the data that a deployment would put out of use, and the data that is out of use.

use std::collections::BTreeSet;
use std::path::Path;

use model::image::CLUSTER_PREFIX;
use model::pinning::repository;
use model::{
    MountKind, MountSpec, STACK_LABEL, Service, ServiceSpec, StackSpec, Volume, anonymous_volume,
    is_anonymous_volume_of,
};
use spec::mount::normal;
use store::View;

use super::storage::holders;
use super::{Source, is_path, sources, user_of, with_spec};

/// Names the data in whose place a service would find nothing. That is the same service, or a new
/// one if the old one goes and no new one takes its data. `stack` lists all services.
pub(crate) fn replaced_by_empty(view: &View, stack_id: &str, stack: &StackSpec) -> Vec<String> {
    let is_added = |spec: &&ServiceSpec| view.services().named(&spec.name).is_none();

    let mut warnings = Vec::new();
    for old in view.deployed_services_of(stack_id) {
        let same = stack.services.iter().find(|new| new.name == old.spec.name);
        let successors: Vec<Service> = match same {
            Some(same) => vec![with_spec(view, same)],
            None => stack
                .services
                .iter()
                .filter(is_added)
                .map(|new| with_spec(view, new))
                .collect(),
        };
        let kept: BTreeSet<String> = successors.iter().flat_map(sources).collect();

        for new in &successors {
            warnings.extend(replaced_mounts(view, old, &new.spec, &kept));
            if same.is_none() {
                warnings.extend(replaced_anonymous_volume(view, old, &new.spec));
            }
        }
    }
    warnings
}

fn replaced_mounts(
    view: &View,
    old: &Service,
    new: &ServiceSpec,
    kept: &BTreeSet<String>,
) -> Vec<String> {
    let mut warnings = Vec::new();
    for mount in &new.task.container.mounts {
        let target = normal(Path::new(&mount.target)).display().to_string();
        let Some(data) = data_at(view, old, &target).filter(|_| starts_empty(view, mount)) else {
            continue;
        };

        let stays_anonymous =
            data.mount.is_none() && is_anonymous(mount) && new.name == old.spec.name;
        if !stays_anonymous && !kept.contains(&data.source) {
            warnings.push(format!(
                "service `{}` would start with nothing at {target}, where `{}` has {}; to keep the data, {}",
                new.name,
                old.spec.name,
                Source(&data.source),
                data.how_to_keep(&old.spec)
            ));
        }
    }
    warnings
}

/// A volume or a directory to which a service has written.
struct Data<'a> {
    source: String,
    /// `None` for an anonymous volume.
    mount: Option<&'a MountSpec>,
}

fn data_at<'a>(view: &View, service: &'a Service, target: &str) -> Option<Data<'a>> {
    let mut mounts = service.spec.task.container.mounts.iter();
    let mount = mounts.find(|mount| normal(Path::new(&mount.target)) == Path::new(target));
    if let Some(mount) = mount.filter(|mount| !is_anonymous(mount)) {
        let source = mount.local_source().filter(|_| !mount.read_only)?;
        let mount = Some(mount);
        return (!holders(view, &source).is_empty()).then_some(Data { source, mount });
    }

    // It may be one that the image declares.
    let name = &service.spec.name;
    let mut claims = view.claims_of(name);
    let claim = claims.find(|claim| claim.source == anonymous_volume(name, claim.slot, target))?;
    Some(Data {
        source: claim.source.clone(),
        mount: None,
    })
}

impl Data<'_> {
    fn how_to_keep(&self, service: &ServiceSpec) -> String {
        let source = &self.source;
        let stack = service.labels.get(STACK_LABEL);
        let short = stack.and_then(|stack| source.strip_prefix(&format!("{stack}_")));

        match (self.mount, short) {
            (None, _) => "leave that mount and the name of the service as they were".to_owned(),
            (
                Some(MountSpec {
                    files: Some(files), ..
                }),
                _,
            ) => format!("mount {} again", files.path),
            // With the variable, the same file still serves other applications, such as staging.
            (Some(_), Some(short)) => {
                format!("give the new volume `name: ${{COMPOSE_PROJECT_NAME}}_{short}`")
            }
            (Some(_), None) if is_path(source) => "mount that path again".to_owned(),
            (Some(_), None) => format!("give the new volume `name: {source}`"),
        }
    }
}

fn is_anonymous(mount: &MountSpec) -> bool {
    mount.kind() == MountKind::Volume && mount.source.is_empty()
}

fn starts_empty(view: &View, mount: &MountSpec) -> bool {
    match mount.local_source() {
        Some(source) => holders(view, &source).is_empty(),
        None => is_anonymous(mount) || mount.kind() == MountKind::Tmpfs,
    }
}

/// An anonymous volume belongs to the name of its service, so renaming that leaves it behind.
fn replaced_anonymous_volume(view: &View, old: &Service, new: &ServiceSpec) -> Option<String> {
    let name = &old.spec.name;
    let mut claims = view.claims_of(name);
    let claim = claims.find(|claim| {
        is_anonymous_volume_of(name, &claim.source) && user_of(view, claim).is_some()
    })?;

    // A built image is named after its service.
    let images = [&old.spec, new].map(|spec| repository(&spec.task.container.image));
    let may_be_same =
        images[0] == images[1] || images.iter().all(|image| image.starts_with(CLUSTER_PREFIX));
    may_be_same.then(|| {
        format!(
            "service `{}` would start without the anonymous volume `{}` of `{name}`; to keep the data, keep the name of the service",
            new.name, claim.source
        )
    })
}

/// Names the folders above a stack's own that another stack mounts too. Each gets a copy of its
/// own, though their authors have probably meant to share files.
pub(crate) fn unshared_folders(view: &View, stack: &StackSpec) -> Vec<String> {
    let own = stack.services.iter();
    let mut warnings = Vec::new();
    for mount in own.flat_map(|service| &service.task.container.mounts) {
        let Some(files) = mount.files.as_ref().filter(|files| files.folder.is_none()) else {
            continue;
        };
        if mount.kind() != MountKind::Volume
            || !files.path.starts_with("..")
            || !starts_empty(view, mount)
        {
            continue;
        }

        let mut mounts = view
            .services()
            .iter()
            .flat_map(|other| &other.spec.task.container.mounts);
        let other = mounts.find(|other| {
            other.source != mount.source
                && other.kind() == MountKind::Volume
                && other.files.iter().any(|theirs| theirs.path == files.path)
        });
        warnings.extend(other.map(|other| {
            format!(
                "{} becomes volume `{}`, so it is not shared with the application that has it in volume `{}`; to share files, mount one volume as an `external` one",
                files.path, mount.source, other.source
            )
        }));
    }
    warnings.dedup();
    warnings
}

/// Returns the volumes that a running stack has created, and that no service mounts any more.
pub fn unused_volumes<'a>(view: &'a View, stack: &'a str) -> impl Iterator<Item = &'a Volume> {
    let is_deployed = view.stacks().named(stack).is_some();
    let volumes = view.volumes().iter().map(AsRef::as_ref);

    volumes.filter(move |volume: &&Volume| {
        is_deployed
            && volume
                .labels
                .get(STACK_LABEL)
                .is_some_and(|own| own == stack)
            && !holders(view, &volume.name).is_empty()
            && !is_in_use(view, &volume.name)
    })
}

fn is_in_use(view: &View, volume: &str) -> bool {
    let mut services = view.services().iter();
    view.claims_to(volume)
        .any(|claim| user_of(view, claim).is_some())
        || services.any(|service| {
            // A global service has no claims.
            (service.spec.is_global() && is_anonymous_volume_of(&service.spec.name, volume))
                || sources(service).contains(volume)
        })
}
