//! Previews: an application for each branch that matches a pattern.
//!
//! Invariant: a preview gets nothing of another application unless its settings name it. Its files
//! are those of production, so [`isolate`] takes out whatever would reach beyond the preview.

use model::following::{Follower, FollowerSpec, Following, Head, Preview};
use model::http::{Site, is_of_host_name, label, split_label};
use model::{MountKind, PublishMode, ServiceSpec, StackSpec};

use super::branches::{References, wildcard};

/// How many branches without a preview are named.
const MAX_OMITTED: usize = 5;
/// The longest part of a branch's name that is used in the names of its preview.
const MAX_SLUG_CHARS: usize = 24;

/// Makes the previews of the follower `parent_name` match the branches of its repository.
pub(super) fn reconcile(
    following: &mut Following,
    parent_name: &str,
    references: &References,
    is_taken: &dyn Fn(&str) -> bool,
) {
    let parent = following.followers[parent_name].spec.clone();
    let limit = parent
        .previews
        .as_ref()
        .map_or(0, |previews| previews.limit);

    let mut unserved = references.clone();
    unserved.retain(|reference, _| wildcard(&parent.reference, reference).is_some());
    let mut count = 0;
    for follower in following.followers.values_mut() {
        if follower.is_preview_of(parent_name) {
            let commit = unserved.remove(&follower.spec.reference);
            update(follower, &parent, commit);
            count += 1;
        }
    }

    let mut omitted = Vec::new();
    for (reference, commit) in unserved {
        let slug = slug(&parent, &reference);
        let name = format!("{parent_name}-{slug}");
        if count >= limit {
            omitted.push(format!("{name} waits, because the limit for previews of {parent_name} is {limit}; delete a branch, or type `minictl follow add` again with a higher --max-previews"));
        } else if following.followers.contains_key(&name) || is_taken(&name) {
            omitted.push(format!("{name} is not made, because another application, its volumes or its variables have that name; rename the branch"));
        } else {
            let preview = create(parent_name, &parent, Head { commit, reference });
            following.followers.insert(name, preview);
            count += 1;
        }
    }

    omitted.truncate(MAX_OMITTED);
    if let Some(parent) = following.followers.get_mut(parent_name) {
        parent.omitted = omitted;
    }
}

fn create(parent_name: &str, parent: &FollowerSpec, head: Head) -> Follower {
    let settings = parent.previews.clone().unwrap_or_default();
    Follower {
        spec: spec_of(parent, &head.reference),
        preview: Some(Preview {
            parent: parent_name.to_owned(),
            host: host(parent, &head.reference),
            awaits_data_of: settings.data_from,
            is_removed: false,
        }),
        head: Some(head),
        ..Follower::default()
    }
}

/// `commit` is that of the preview's branch, unless the branch is gone.
fn update(follower: &mut Follower, parent: &FollowerSpec, commit: Option<String>) {
    let reference = follower.spec.reference.clone();
    let Some(preview) = &mut follower.preview else {
        return;
    };
    let Some(commit) = commit else {
        preview.is_removed = true;
        return;
    };

    preview.host = host(parent, &reference);
    let spec = spec_of(parent, &reference);
    if deploys_differently(&follower.spec, &spec) {
        // This check has ended, so the order needs no other.
        follower.order.get_or_insert_default();
    }
    follower.spec = spec;
    follower.head = Some(Head { commit, reference });
}

/// Whether a commit has to be deployed again when the settings of its follower change.
pub fn deploys_differently(old: &FollowerSpec, new: &FollowerSpec) -> bool {
    let relevant = |spec: &FollowerSpec| {
        let mut spec = spec.clone();
        spec.interval_ms = 0;
        if let Some(previews) = &mut spec.previews {
            previews.limit = 0;
            previews.data_from = None;
        }
        spec
    };
    relevant(old) != relevant(new)
}

fn spec_of(parent: &FollowerSpec, reference: &str) -> FollowerSpec {
    let mut spec = FollowerSpec {
        reference: reference.to_owned(),
        is_named: true,
        ..parent.clone()
    };
    if let Some(host) = host(parent, reference) {
        spec.allowances
            .extend([format!("host={host}"), format!("host=.{host}")]);
    }
    spec
}

fn host(parent: &FollowerSpec, reference: &str) -> Option<String> {
    let domain = parent.previews.as_ref()?.domain.as_ref()?;
    Some(format!("{}.{domain}", slug(parent, reference)))
}

/// Returns a label of DNS for a branch. If that is not the branch's own name, it ends with a
/// checksum, so that two branches never have the same.
fn slug(parent: &FollowerSpec, reference: &str) -> String {
    let name = wildcard(&parent.reference, reference).unwrap_or(reference);
    let lower = name.to_ascii_lowercase();
    let words = lower.split(|letter: char| !letter.is_ascii_alphanumeric());
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();

    let mut slug = words.join("-");
    slug.truncate(MAX_SLUG_CHARS);
    if slug == name && !slug.is_empty() && !slug.ends_with('-') {
        return slug;
    }

    let checksum = crc32c::crc32c(name.as_bytes()) & 0xffff;
    let slug = format!("{}-{checksum:04x}", slug.trim_end_matches('-'));
    slug.trim_start_matches('-').to_owned()
}

/// The stack of a preview has a site, but previews have no domain.
#[derive(Debug, thiserror::Error)]
#[error(
    "a preview needs a host name of its own for its site; type `minictl follow add` again, and add `--domain preview.example.org`"
)]
pub struct NoDomain;

/// Makes a stack a preview: it gets its own host names, volumes and container names, and no
/// backups, copies on other nodes, schedules or ports besides those of its sites.
///
/// Its first site gets the name `host`. Any other one gets a name below that, which begins as its
/// own does: `api.example.org` becomes `api.HOST`.
pub fn isolate(stack: &mut StackSpec, host: Option<&str>) -> Result<(), NoDomain> {
    let main = main_host(stack);
    for service in &mut stack.services {
        let ports = &mut service.endpoint.ports;
        ports.retain(|port| port.mode() == PublishMode::Http);
        if Site::is_served(service) {
            rename_sites(service, main.as_deref(), host.ok_or(NoDomain)?);
        }

        if service.is_triggered() {
            service.schedule.clear();
            service.triggers = Some(model::Triggers {
                manual: true,
                schedules: Vec::new(),
            });
        }
        if let Some(naming) = &mut service.task.naming {
            naming.container_name = None;
        }
        isolate_volumes(service, &stack.name);
    }
    Ok(())
}

fn isolate_volumes(service: &mut ServiceSpec, stack: &str) {
    let prefix = format!("{stack}_");
    service.volumes.clear();

    for mount in &mut service.task.container.mounts {
        mount.directory_volume = None;
        let is_named = mount.kind() == MountKind::Volume && !mount.source.is_empty();
        // An external volume needs an allowance.
        if is_named && !mount.external && !mount.source.starts_with(&prefix) {
            mount.source.insert_str(0, &prefix);
        }
    }
}

/// Returns the shortest host name of a stack, such as `example.org` beside `api.example.org`.
fn main_host(stack: &StackSpec) -> Option<String> {
    let sites = stack.services.iter().flat_map(Site::served);
    let hosts = sites.filter_map(|site| site.rules.hosts.into_iter().next());
    hosts.min_by_key(|host| (host.matches('.').count(), !host.starts_with("www.")))
}

fn rename_sites(service: &mut ServiceSpec, main: Option<&str>, host: &str) {
    for (index, site) in Site::served(service).iter().enumerate() {
        let new = match site.rules.hosts.first() {
            Some(old) if Some(old.as_str()) != main => {
                let first_label = old.split('.').next().unwrap_or_default();
                format!("{first_label}.{host}")
            }
            _ => host.to_owned(),
        };
        service.labels.insert(label(index, "host"), new);
        if site.rules.tls.is_some() {
            service
                .labels
                .insert(label(index, "tls"), "auto".to_owned());
        }
    }

    // A certificate of production is not valid for the new name.
    service
        .labels
        .retain(|name, _| split_label(name).is_none_or(|(_, key)| !is_of_host_name(key)));
}
