//! Decides what a deploy key may deploy.
//!
//! A stack may use its own objects, and settings that stay inside its containers. Everything else
//! needs an *allowance*, such as `bind=/srv/shop`. [`missing`] lists those that a key lacks. Of its
//! own objects, it may have as many as its *quotas* say.

mod needs;
mod operations;
mod ownership;
mod quotas;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use model::key::Resource;
use model::{BuildSpec, DeployKey, ProjectFiles, StackSpec};
use spec::Timestamp;
use store::View;

use crate::author::AUTHOR_LABEL;
use crate::stack::{self, StackError};
use operations::MAX_ONE_OFFS;
pub use operations::{
    Session, check_inputs, check_run, check_service, check_session, check_start, gained_rights,
};
use ownership::{Owner, repository};

/// A refusal also lists the missing allowances of a stack with up to so many objects.
const MAX_EXAMINED: usize = 200;

/// The kinds of allowances. `docs/guides/deploy-keys.md` explains them.
const KINDS: [&str; 20] = [
    "backup",
    "bind",
    "bind-ro",
    "cap",
    "config",
    "container",
    "device",
    "host",
    "image",
    "label",
    "name",
    "network",
    "option",
    "port",
    "push",
    "registry",
    "secret",
    "service",
    "subnet",
    "volume",
];

/// What a key is about to do with an application.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intent {
    /// See its state and its logs.
    Read,
    /// Change it, or see something that may contain one of its secrets.
    Change,
}

/// Why a deploy key can't be created, or may not do something.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The name is in use.
    #[error("deploy key `{0}` already exists; choose another name, or remove it first")]
    Exists(String),
    /// The name of the stack can't be used.
    #[error(transparent)]
    Stack(#[from] StackError),
    /// An allowance can't be read.
    #[error("`{0}` is not a valid allowance: use KIND=VALUE, where KIND is one of {kinds}", kinds = KINDS.join(", "))]
    Allowance(String),
    /// The cluster has no record of the key.
    #[error(
        "this deploy key was revoked; an administrator can create another one with `minictl key create`"
    )]
    Revoked,
    /// The key with this name has expired.
    #[error("deploy key `{0}` has expired; create another one with `minictl key create`")]
    Expired(String),
    /// The key with this name can't change anything.
    #[error(
        "deploy key `{0}` is read-only: it can't change anything, or see variables, plans and build logs"
    )]
    ReadOnly(String),
    /// The request is about none of these stacks, which are the key's.
    #[error("this deploy key is only for stack `{}`; name that with -p", .0.join("` and `"))]
    OtherStack(Vec<String>),
    /// A new key has no stack.
    #[error("a deploy key needs an application; name one with -p")]
    NoStack,
    /// The allowances that the key lacks, each with an object that needs it.
    #[error("this needs a deploy key that was created with:{}", lines(.0))]
    Missing(BTreeMap<String, String>),
    /// The key of a followed branch lacks the allowances or quotas in these lines.
    #[error("this needs more rights; type `minictl follow add` again, and add:{0}")]
    FollowerLacks(String),
    /// A new key has a quota with this name, which no resource has.
    #[error("`{0}` is not a quota: use one of {names}", names = Resource::ALL.map(Resource::name).join(", "))]
    UnknownQuota(String),
    /// The resources of which the stack would have too much, each with its amount and its quota;
    /// and the allowances that the key lacks too.
    #[error("this needs a deploy key that was created with:{}{}", quota_lines(.0), lines(.1))]
    Quotas(BTreeMap<Resource, (u64, u64)>, BTreeMap<String, String>),
    /// This service has no limit for a resource for which the key has a quota.
    #[error("this deploy key has a quota of {name}, so service {0} needs `deploy.resources.limits.{name}`", name = .1.name())]
    Unlimited(String, Resource),
    /// The stack has as many one-off commands as a key may run at once.
    #[error(
        "the stack runs {MAX_ONE_OFFS} one-off commands, which is the most for a deploy key; wait until one has ended"
    )]
    TooManyOneOffs,
    /// This service has too many settings.
    #[error(
        "service {0} is too large for a deploy key: it may have {kib} KiB of settings, and {entries} mounts, secrets or other entries of one kind",
        kib = quotas::MAX_SERVICE_BYTES >> 10,
        entries = quotas::MAX_ENTRIES
    )]
    LargeService(String),
    /// There are more builds than services, or a build has too many settings.
    #[error(
        "the builds are too large for a deploy key: each service may have one, with {} images or limits",
        quotas::MAX_ENTRIES
    )]
    LargeBuilds,
}

fn quota_lines(exceeded: &BTreeMap<Resource, (u64, u64)>) -> String {
    let line = |(resource, (amount, quota)): (&Resource, &(u64, u64))| {
        let name = resource.name();
        format!(
            "\n  --quota {name}={} (it has {})",
            resource.show(*amount),
            resource.show(*quota)
        )
    };
    exceeded.iter().map(line).collect()
}

fn lines(missing: &BTreeMap<String, String>) -> String {
    let line = |(allowance, user)| format!("\n  --allow {allowance} (for {user})");
    missing.iter().map(line).collect()
}

/// Checks a new key, and allows it the ports and host names that only its stack serves now, and the
/// registries that it uses.
pub fn create(view: &View, mut key: DeployKey) -> Result<DeployKey, KeyError> {
    if let Some(name) = key
        .quotas
        .keys()
        .find(|name| Resource::named(name).is_none())
    {
        return Err(KeyError::UnknownQuota(name.clone()));
    }
    if view
        .deploy_keys()
        .iter()
        .any(|other| other.name == key.name)
    {
        return Err(KeyError::Exists(key.name));
    }
    if key.stacks.is_empty() {
        return Err(KeyError::NoStack);
    }
    for name in &key.stacks {
        stack::check_name(view, name)?;
        let deployed = view.stacks().iter().map(|stack| &stack.name);
        stack::check_overlap(name, deployed.chain(&key.stacks))?;
    }
    check_allowances(&key.allowances)?;

    key.stacks.sort();
    key.stacks.dedup();
    allow_served(view, &mut key);
    Ok(key)
}

fn allow_served(view: &View, key: &mut DeployKey) {
    for stack in key.stacks.clone() {
        let missing = missing(view, key, &running_spec(view, &stack)).into_keys();
        let served = missing.filter(|allowance| match allowance.strip_prefix("host=") {
            Some(host) => !Owner::new(view, &stack).shares_host(host),
            None => allowance.starts_with("port=") || allowance.starts_with("registry="),
        });
        key.allowances.extend(served);
    }
    key.allowances.sort();
    key.allowances.dedup();
}

/// Fails unless all of these are allowances.
pub fn check_allowances(allowances: &[String]) -> Result<(), KeyError> {
    for allowance in allowances {
        match allowance.split_once('=') {
            Some((kind, value)) if KINDS.contains(&kind) && !value.is_empty() => {}
            _ => return Err(KeyError::Allowance(allowance.clone())),
        }
    }
    Ok(())
}

/// The key with this ID, unless it was revoked or has expired.
pub fn valid<'a>(view: &'a View, id: &str, now: Timestamp) -> Result<&'a DeployKey, KeyError> {
    match view.deploy_keys().iter().find(|key| key.id == id) {
        None => Err(KeyError::Revoked),
        Some(key) if key.expires_at <= now => Err(KeyError::Expired(key.name.clone())),
        Some(key) => Ok(key),
    }
}

/// Whether the stack with this name is one of a key's, or a preview of one.
pub fn covers(view: &View, key: &DeployKey, stack: &str) -> bool {
    let follower = view.following().and_then(|all| all.followers.get(stack));
    let is_meant =
        |own: &String| own == stack || follower.is_some_and(|one| one.is_preview_of(own));
    key.stacks.iter().any(is_meant)
}

/// Checks whether a key may read the stack with this name, or change it.
pub fn check_stack(
    view: &View,
    key: &DeployKey,
    stack: &str,
    intent: Intent,
) -> Result<(), KeyError> {
    if !covers(view, key, stack) {
        return Err(KeyError::OtherStack(key.stacks.clone()));
    }
    match intent {
        Intent::Read => Ok(()),
        Intent::Change => check_writer(key),
    }
}

/// Refuses a read-only key.
pub fn check_writer(key: &DeployKey) -> Result<(), KeyError> {
    if key.read_only {
        return Err(KeyError::ReadOnly(key.name.clone()));
    }
    Ok(())
}

/// Checks whether a specification stays within what a key allows.
pub fn check_spec(view: &View, key: &DeployKey, spec: &StackSpec) -> Result<(), KeyError> {
    check_with_builds(view, key, spec, &[])
}

/// Checks a specification like [`check_spec`], and the builds that a manager is to run for it.
pub fn check_with_builds(
    view: &View,
    key: &DeployKey,
    spec: &StackSpec,
    builds: &[BuildSpec],
) -> Result<(), KeyError> {
    check_stack(view, key, &spec.name, Intent::Change)?;
    if !quotas::builds_are_bounded(spec, builds) {
        return Err(KeyError::LargeBuilds);
    }

    let checked = check_quotas(view, key, spec).and_then(|()| {
        let missing = missing_with_builds(view, key, spec, builds);
        if missing.is_empty() {
            Ok(())
        } else {
            Err(KeyError::Missing(missing))
        }
    });
    checked.map_err(|error| addressed_to(key, error))
}

/// Checks whether the author of an automatic update may deploy the services that it changes.
pub(crate) fn check_update(
    view: &View,
    mut author: DeployKey,
    spec: &StackSpec,
) -> Result<(), KeyError> {
    if author.name == DeployKey::name_for_follower(&spec.name) {
        allow_served(view, &mut author);
    }
    check_spec(view, &author, spec)
}

/// Refuses a very large stack that exceeds a quota of the key.
///
/// Unlike [`check_spec`], this doesn't need the stored names of the secrets. So it can come before
/// the request is copied to fill them in.
pub fn check_size(view: &View, key: &DeployKey, spec: &StackSpec) -> Result<(), KeyError> {
    if count_objects(spec) <= MAX_EXAMINED {
        return Ok(());
    }

    let mut exceeded = quotas::exceeded(view, key, spec);
    // Without its stored name, an unchanged secret would count twice.
    exceeded.remove(&Resource::Files);
    if exceeded.is_empty() {
        return Ok(());
    }
    let error = KeyError::Quotas(exceeded, BTreeMap::new());
    Err(addressed_to(key, error))
}

/// Rewrites the advice for a follower. Its key is created automatically, not by a person.
fn addressed_to(key: &DeployKey, error: KeyError) -> KeyError {
    match error {
        KeyError::Missing(missing) if key.is_of_follower() => {
            KeyError::FollowerLacks(lines(&missing))
        }
        KeyError::Quotas(exceeded, missing) if key.is_of_follower() => {
            KeyError::FollowerLacks(quota_lines(&exceeded) + &lines(&missing))
        }
        error => error,
    }
}

fn count_objects(spec: &StackSpec) -> usize {
    spec.services.len() + spec.networks.len() + spec.secrets.len() + spec.configs.len()
}

/// This comes before all other checks, because it bounds their work.
fn check_quotas(view: &View, key: &DeployKey, spec: &StackSpec) -> Result<(), KeyError> {
    for service in &spec.services {
        quotas::check_service(key, service)?;
    }
    let exceeded = quotas::exceeded(view, key, spec);
    if exceeded.is_empty() {
        return Ok(());
    }
    let missing = (count_objects(spec) <= MAX_EXAMINED).then(|| missing(view, key, spec));
    Err(KeyError::Quotas(exceeded, missing.unwrap_or_default()))
}

/// Checks whether a key may push an image with this name to the cluster.
pub fn check_push(view: &View, key: &DeployKey, image: &str) -> Result<(), KeyError> {
    check_writer(key)?;
    let name = repository(image);
    let allowance = format!("push={name}");
    if has_image(view, key, &name) || allows(key, &allowance) {
        Ok(())
    } else {
        Err(KeyError::Missing(
            [(allowance, format!("image {image}"))].into(),
        ))
    }
}

/// Whether a key may see and run an image of the cluster.
pub fn may_use_image(view: &View, key: &DeployKey, image: &str) -> bool {
    let name = repository(image);
    // Its digests would let a reader test guesses at the files.
    if key.read_only && name.ends_with(ProjectFiles::IMAGE_NAME) {
        return false;
    }
    has_image(view, key, &name) || allows(key, &format!("image={name}"))
}

/// Whether one of a key's stacks owns the images of a repository.
fn has_image(view: &View, key: &DeployKey, name: &str) -> bool {
    let followers = view
        .following()
        .into_iter()
        .flat_map(|all| all.followers.keys());
    let mut stacks = key
        .stacks
        .iter()
        .chain(followers.filter(|stack| covers(view, key, stack)));
    stacks.any(|stack| Owner::new(view, stack).has_image(name))
}

/// The allowances that a key lacks to deploy the services that its stacks have now; sorted.
pub fn missing_now(view: &View, key: &DeployKey) -> Vec<String> {
    let stacks = key.stacks.iter();
    let all: BTreeMap<String, String> = stacks
        .flat_map(|stack| missing(view, key, &running_spec(view, stack)))
        .collect();
    all.into_keys().collect()
}

/// Returns the services that a stack has now.
fn running_spec(view: &View, name: &str) -> StackSpec {
    let stack = view.stacks().named(name).into_iter();
    let services = stack.flat_map(|stack| view.deployed_services_of(&stack.id));
    StackSpec {
        name: name.to_owned(),
        services: services.map(|service| service.spec.clone()).collect(),
        ..StackSpec::default()
    }
}

/// The allowances that a key lacks to deploy a specification, each with an object that needs it.
pub fn missing(view: &View, key: &DeployKey, spec: &StackSpec) -> BTreeMap<String, String> {
    missing_with_builds(view, key, spec, &[])
}

fn missing_with_builds(
    view: &View,
    key: &DeployKey,
    spec: &StackSpec,
    builds: &[BuildSpec],
) -> BTreeMap<String, String> {
    let mut needed = needs::of(view, spec, builds);
    // The managers set this label themselves, whatever a key sends.
    needed.remove(&format!("label={AUTHOR_LABEL}"));
    needed.retain(|allowance, _| !allows(key, allowance));
    needed
}

/// Values must match exactly. A path doesn't include those below it, because a container could
/// replace one of them with a link to `/`.
fn allows(key: &DeployKey, allowance: &str) -> bool {
    let wider = match allowance.split_once('=') {
        Some(("bind-ro", path)) => Some(format!("bind={path}")),
        Some(("image", name)) => Some(format!("push={name}")),
        _ => None,
    };

    key.allowances.iter().any(|allowed| {
        allowed == allowance || Some(allowed) == wider.as_ref() || is_in_domain(allowance, allowed)
    })
}

/// Whether `needed` is for a host name below the domain of an allowance such as
/// `host=.example.org`.
fn is_in_domain(needed: &str, allowed: &str) -> bool {
    let domain = allowed.strip_prefix("host=");
    let domain = domain.filter(|domain| domain.starts_with('.'));
    needed.starts_with("host=") && domain.is_some_and(|domain| needed.ends_with(domain))
}
