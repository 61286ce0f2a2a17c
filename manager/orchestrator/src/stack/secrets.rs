//! Names the secrets that a stack creates.
//!
//! A changed secret needs a new name. Clients append a digest of the content for that, but names
//! are shown to callers who may not read secrets, and a digest lets them test guesses. So the
//! managers replace it with a counter: `shop_password-v2`.

use std::collections::BTreeMap;

use model::{Secret, SecretSpec, ServiceSpec, StackSpec, http};
use store::View;

use super::objects::files_of;

/// The hexadecimal digits that clients append.
const DIGEST_DIGITS: usize = 10;

/// Gives the secrets of a deployment the names under which they are stored.
pub fn name_secrets(view: &View, spec: &mut StackSpec) {
    let mut own: BTreeMap<&str, BTreeMap<u64, &SecretSpec>> = BTreeMap::new();
    for secret in files_of::<Secret>(view, &spec.name) {
        if let Some((base, version)) = versioned(&secret.spec.name) {
            own.entry(base).or_default().insert(version, &secret.spec);
        }
    }
    let mut renamed = BTreeMap::new();
    let mut last_versions: BTreeMap<String, u64> = BTreeMap::new();
    for secret in &mut spec.secrets {
        if let Some(base) = without_digest(&secret.name) {
            let versions = own.get(base).into_iter().flatten();
            let found = versions
                .clone()
                .rfind(|(_, known)| known.data == secret.data);
            let name = match found {
                Some((_, known)) => known.name.clone(),
                None => {
                    let newest = versions.last().map_or(0, |(version, _)| *version);
                    unused_name(
                        view,
                        base,
                        last_versions.entry(base.to_owned()).or_insert(newest),
                    )
                }
            };
            renamed.insert(std::mem::replace(&mut secret.name, name.clone()), name);
        }
    }
    for service in &mut spec.services {
        for name in references(service) {
            if let Some(stored) = renamed.get(name) {
                name.clone_from(stored);
            }
        }
    }
}

/// Returns the next name after `version` that no secret has, and advances `version`.
fn unused_name(view: &View, base: &str, version: &mut u64) -> String {
    loop {
        *version = version.wrapping_add(1);
        let name = format!("{base}-v{version}");
        if view.secrets().named(&name).is_none() {
            return name;
        }
    }
}

fn without_digest(name: &str) -> Option<&str> {
    let (base, digest) = name.rsplit_once('-')?;
    let is_digest =
        digest.len() == DIGEST_DIGITS && digest.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_digest.then_some(base)
}

fn versioned(name: &str) -> Option<(&str, u64)> {
    let (base, version) = name.rsplit_once("-v")?;
    Some((base, version.parse().ok()?))
}

/// Returns every place in a service that names a secret.
fn references(service: &mut ServiceSpec) -> impl Iterator<Item = &mut String> {
    let files = service.task.container.secrets.iter_mut();
    let backups = service
        .volumes
        .iter_mut()
        .flat_map(|policy| &mut policy.backup);
    let labels = service
        .labels
        .iter_mut()
        .filter(|(label, _)| http::names_secret(label));
    files
        .map(|file| &mut file.source)
        .chain(backups.map(|backup| &mut backup.secret))
        .chain(labels.map(|(_, name)| name))
}

#[cfg(test)]
mod tests {
    use model::FileReference;
    use store::{Change, Transaction};

    use super::*;

    fn secret(name: &str, data: &'static str) -> SecretSpec {
        SecretSpec {
            name: name.to_owned(),
            labels: StackSpec::labels("shop"),
            data: data.into(),
        }
    }

    /// Returns the name and the content that a requested secret gets beside two stored ones.
    fn named(requested: SecretSpec) -> SecretSpec {
        let stored = [secret("shop_pw-v1", "old"), secret("shop_pw-v2", "new")].map(|spec| {
            Change::create(Secret {
                id: spec.name.clone(),
                spec,
                ..Secret::default()
            })
        });
        let mut view = View::default();
        view.apply(Transaction {
            changes: stored.into(),
            ..Transaction::default()
        });
        let mut service = ServiceSpec::default();
        service
            .labels
            .insert("mini.http.basic-auth".into(), requested.name.clone());
        service.task.container.secrets.push(FileReference {
            source: requested.name.clone(),
            ..FileReference::default()
        });
        let mut spec = StackSpec {
            name: "shop".into(),
            services: vec![service],
            secrets: vec![requested],
            ..StackSpec::default()
        };
        name_secrets(&view, &mut spec);
        let secret = spec.secrets.remove(0);
        assert!(references(&mut spec.services[0]).all(|name| *name == secret.name));
        secret
    }

    #[test]
    fn a_name_says_nothing_about_the_content() {
        let name = |name, data| named(secret(name, data)).name;
        assert_eq!(name("shop_pw-0123456789", "new"), "shop_pw-v2");
        assert_eq!(name("shop_pw-0123456789", "old"), "shop_pw-v1");
        assert_eq!(name("shop_pw-0123456789", "other"), "shop_pw-v3");
        assert_eq!(name("shop_key-0123456789", "new"), "shop_key-v1");
        assert_eq!(name("shop_key", "new"), "shop_key");
    }
}
