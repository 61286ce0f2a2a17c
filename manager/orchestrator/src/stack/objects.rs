//! Networks, secrets and configs of a stack.

use std::collections::{BTreeMap, BTreeSet};

use model::{
    Config, ConfigSpec, Deployment, Network, NetworkSpec, STACK_LABEL, Secret, SecretSpec, Service,
    ServiceSpec, StackSpec, StartMode,
};
use store::{Change, Kind, Stored, Table, View};

use super::deploy::Draft;
use super::{ChangeKind, StackError};

/// Whether the labels belong to a stack.
pub(super) fn is_labelled(labels: &BTreeMap<String, String>, stack: &str) -> bool {
    labels.get(STACK_LABEL).is_some_and(|name| name == stack)
}

/// Makes the networks that are not there yet.
pub(super) fn networks(draft: &mut Draft<'_, '_>, spec: &StackSpec) -> Result<(), StackError> {
    for requested in &spec.networks {
        let Some(known) = draft.view.networks().named(&requested.name) else {
            let network = Network {
                id: draft.new_id(),
                spec: requested.clone(),
                stack_id: draft.stack_id.clone(),
                ..Network::default()
            };
            draft.change(ChangeKind::Create, "network", &requested.name, Vec::new());
            draft.changes.push(Change::create(network));
            continue;
        };
        if known.stack_id != draft.stack_id {
            return Err(draft.taken("network", &requested.name));
        }
        if known.spec == *requested {
            continue;
        }
        if !differ_only_in_labels(&known.spec, requested) {
            return Err(StackError::Unchangeable {
                noun: "network",
                name: requested.name.clone(),
            });
        }
        let mut network = (**known).clone();
        network.spec = requested.clone();
        let details = vec!["labels: changed".to_owned()];
        draft.change(ChangeKind::Adjust, "network", &requested.name, details);
        draft.changes.push(Change::update(network));
    }
    Ok(())
}

type Labels = BTreeMap<String, String>;

/// What secrets and configs have in common.
pub(crate) trait File: Stored + Into<Kind> {
    /// Most bytes that one may hold.
    const MAX_BYTES: usize;
    type Spec: Clone;

    fn table(view: &View) -> &Table<Self>;
    fn new(id: String, spec: Self::Spec) -> Self;
    fn spec(&self) -> &Self::Spec;
    fn labels_mut(&mut self) -> &mut Labels;
    /// Name, labels and content.
    fn parts(spec: &Self::Spec) -> (&str, &Labels, &[u8]);
}

macro_rules! impl_file {
    ($file:ident, $spec:ident, $table:ident) => {
        impl File for $file {
            const MAX_BYTES: usize = $spec::MAX_BYTES;
            type Spec = $spec;

            fn table(view: &View) -> &Table<Self> {
                view.$table()
            }

            fn new(id: String, spec: $spec) -> Self {
                $file {
                    id,
                    spec,
                    ..$file::default()
                }
            }

            fn spec(&self) -> &$spec {
                &self.spec
            }

            fn labels_mut(&mut self) -> &mut Labels {
                &mut self.spec.labels
            }

            fn parts(spec: &$spec) -> (&str, &Labels, &[u8]) {
                (&spec.name, &spec.labels, &spec.data)
            }
        }
    };
}

impl_file!(Secret, SecretSpec, secrets);
impl_file!(Config, ConfigSpec, configs);

/// Creates missing secrets or configs. `by_name` says that only their names are known, as in
/// earlier deployments.
pub(super) fn files<T: File>(
    draft: &mut Draft<'_, '_>,
    specs: &[T::Spec],
    by_name: bool,
) -> Result<(), StackError> {
    let noun = T::NOUN;
    for requested in specs {
        let (name, labels, data) = T::parts(requested);
        if data.len() > T::MAX_BYTES {
            return Err(StackError::TooLarge {
                noun,
                name: name.to_owned(),
                most: T::MAX_BYTES >> 10,
            });
        }
        let Some(known) = T::table(draft.view).named(name) else {
            if by_name {
                return Err(StackError::Gone {
                    noun,
                    name: name.to_owned(),
                });
            }
            draft.change(ChangeKind::Create, noun, name, Vec::new());
            let file = T::new(draft.new_id(), requested.clone());
            draft.changes.push(Change::create(file));
            continue;
        };
        let (_, known_labels, known_data) = T::parts(known.spec());
        if !is_labelled(known_labels, &draft.stack_name) {
            return Err(draft.taken(noun, name));
        }
        if !by_name && known_data != data {
            return Err(StackError::Unchangeable {
                noun,
                name: name.to_owned(),
            });
        }
        if known_labels != labels {
            draft.change(
                ChangeKind::Adjust,
                noun,
                name,
                vec!["labels: changed".to_owned()],
            );
            let mut file = T::clone(known);
            file.labels_mut().clone_from(labels);
            draft.changes.push(Change::update(file));
        }
    }
    Ok(())
}

/// The secrets or configs of a stack.
pub(crate) fn files_of<'a, T: File>(view: &'a View, stack: &str) -> impl Iterator<Item = &'a T> {
    let all = T::table(view).iter().map(|file| &**file);
    all.filter(move |file| is_labelled(T::parts(file.spec()).1, stack))
}

/// Checks that everything that a service uses will exist.
pub(super) fn check_uses(ahead: &View, service: &ServiceSpec) -> Result<(), StackError> {
    let missing = |noun, name: &str| StackError::Missing {
        service: service.name.clone(),
        noun,
        name: name.to_owned(),
    };
    for attachment in &service.task.networks {
        let name = attachment.network.as_str();
        let networks = ahead.networks();
        let is_there = networks.named(name).is_some() || networks.get(name).is_some();
        if !matches!(name, "host" | "none") && !is_there {
            return Err(missing("network", name));
        }
    }
    let container = &service.task.container;
    for secret in &container.secrets {
        if ahead.secrets().named(&secret.source).is_none() {
            return Err(missing("secret", &secret.source));
        }
    }
    for config in &container.configs {
        if ahead.configs().named(&config.source).is_none() {
            return Err(missing("config", &config.source));
        }
    }
    Ok(())
}

/// Removes the stack's secrets and configs that no kept deployment, revision or service uses.
pub(super) fn forget(draft: &mut Draft<'_, '_>, kept: &[&StackSpec]) {
    let view = draft.view;
    let stack = &draft.stack_name;
    let has_secrets = files_of::<Secret>(view, stack).next().is_some();
    if !has_secrets && files_of::<Config>(view, stack).next().is_none() {
        return;
    }
    let mut used = uses_of_services(view, |_| true);
    for spec in kept {
        let secrets = spec.secrets.iter().map(|secret| secret.name.clone());
        used.secrets.extend(secrets);
        let configs = spec.configs.iter().map(|config| config.name.clone());
        used.configs.extend(configs);
        spec.services
            .iter()
            .for_each(|service| used.add_service(service));
    }
    forget_files::<Secret>(draft, &used.secrets);
    forget_files::<Config>(draft, &used.configs);
}

fn forget_files<T: File>(draft: &mut Draft<'_, '_>, used: &BTreeSet<String>) {
    let stack = draft.stack_name.clone();
    for file in files_of::<T>(draft.view, &stack) {
        let (name, ..) = T::parts(file.spec());
        if !used.contains(name) {
            draft.change(ChangeKind::Remove, T::NOUN, name, Vec::new());
            draft.changes.push(Change::remove(file));
        }
    }
}

/// Names of what services use.
#[derive(Default)]
pub(super) struct UsedObjects {
    pub(super) secrets: BTreeSet<String>,
    pub(super) configs: BTreeSet<String>,
    /// The names and IDs of the networks.
    pub(super) networks: BTreeSet<String>,
}

impl UsedObjects {
    fn add_service(&mut self, service: &ServiceSpec) {
        self.add(&service.task);
        self.secrets.extend(
            service
                .volumes
                .iter()
                .filter_map(|policy| Some(policy.backup.as_ref()?.secret.clone())),
        );
        self.secrets
            .extend(model::http::secrets(&service.labels).map(str::to_owned));
    }

    fn add(&mut self, task: &model::TaskSpec) {
        let names = |files: &[model::FileReference]| -> Vec<String> {
            files.iter().map(|file| file.source.clone()).collect()
        };
        self.secrets.extend(names(&task.container.secrets));
        self.configs.extend(names(&task.container.configs));
        let networks = task.networks.iter();
        self.networks
            .extend(networks.map(|attachment| attachment.network.clone()));
    }
}

/// What services use in their current and previous specifications and in their revisions. `counts`
/// selects the services.
pub(super) fn uses_of_services(view: &View, counts: impl Fn(&Service) -> bool) -> UsedObjects {
    let mut uses = UsedObjects::default();
    for service in view.services().iter().filter(|service| counts(service)) {
        uses.add_service(&service.spec);
        if let Some(previous) = &service.previous {
            uses.add_service(previous);
        }
        for revision in view.revisions_of(&service.id) {
            uses.add(&revision.task);
        }
    }
    uses
}

/// The part of a deployment that is stored: without secret or large contents.
pub(super) fn kept(spec: &StackSpec) -> StackSpec {
    let mut kept = StackSpec {
        start: StartMode::default().into(),
        stop_timeout_ms: None,
        keeps_existing: false,
        monitor_ms: None,
        rolls_like_swarm: false,
        data_warnings: model::DataWarnings::default().into(),
        ..spec.clone()
    };
    for secret in &mut kept.secrets {
        secret.data.clear();
    }
    for config in &mut kept.configs {
        config.data.clear();
    }
    for service in &mut kept.services {
        service.task.container.registry_auth = None;
    }
    kept
}

/// Whether two deployments request the same.
pub(super) fn is_same(one: &Deployment, other: &StackSpec) -> bool {
    let compared = |spec: &StackSpec| StackSpec {
        commit: String::new(),
        untouched: Vec::new(),
        prune: false,
        allow_dip: false,
        ..spec.clone()
    };
    compared(&one.spec) == compared(other)
}

fn differ_only_in_labels(one: &NetworkSpec, other: &NetworkSpec) -> bool {
    let relabelled = NetworkSpec {
        labels: other.labels.clone(),
        attachable: other.attachable,
        ..one.clone()
    };
    relabelled == *other
}
