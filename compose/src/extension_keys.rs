//! The `x-` keys that we read. Other programs have such keys too, so unknown ones are allowed. But
//! one of ours must never go without effect because it is misplaced or misspelled.

use spec::suggest::nearest;

const IN_SERVICE: &str = "in a service, beside `image` or under `deploy`";
const IN_VOLUME: &str = "in a volume under the top-level `volumes`, or in a bind mount";

/// Each key, and where it belongs.
const KEYS: [(&str, &str); 19] = [
    ("x-at-most-one", IN_SERVICE),
    ("x-autoscale", IN_SERVICE),
    ("x-backup", IN_VOLUME),
    ("x-balance-evenly", IN_SERVICE),
    ("x-canary", IN_SERVICE),
    ("x-drain-timeout", IN_SERVICE),
    ("x-gate", IN_SERVICE),
    ("x-gate-timeout", IN_SERVICE),
    ("x-group", IN_SERVICE),
    ("x-https", "in a service, beside `image`"),
    ("x-max-skew", "in an item of `deploy.placement.preferences`"),
    ("x-min-healthy", IN_SERVICE),
    ("x-mode", "in an item of `ports`"),
    ("x-prefer-local", IN_SERVICE),
    ("x-rebalance", IN_SERVICE),
    ("x-replicate", IN_VOLUME),
    ("x-schedule", IN_SERVICE),
    ("x-snapshot", "in a service, beside `image`"),
    ("x-stateless", IN_SERVICE),
];

/// Classifies a key that has no effect where it is written.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum IgnoredKey {
    /// One of ours. The text says where it belongs.
    Misplaced(String),
    /// Nearly one of ours. The text names that.
    Misspelled(String),
    /// That of another program.
    Foreign,
}

/// Judges a key that nothing reads at its place.
pub(crate) fn judge(key: &str) -> IgnoredKey {
    if let Some((_, place)) = KEYS.iter().find(|(ours, _)| *ours == key) {
        return IgnoredKey::Misplaced(format!("`{key}` has no effect here: it belongs {place}"));
    }
    // Without the prefix, which all have, short names are not similar by chance.
    let names = KEYS.iter().filter_map(|(ours, _)| ours.strip_prefix("x-"));
    match key.strip_prefix("x-").and_then(|name| nearest(name, names)) {
        Some(name) => {
            IgnoredKey::Misspelled(format!("unknown extension; did you mean `x-{name}`?"))
        }
        None => IgnoredKey::Foreign,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_keys_and_similar_ones_are_reported() {
        for key in ["x-backups", "x-http", "x-auto-scale", "x-gate_timeout"] {
            assert!(matches!(judge(key), IgnoredKey::Misspelled(_)), "{key}");
        }
        for key in ["x-casaos", "x-bake", "x-common", "x-logging", "x-podman"] {
            assert_eq!(judge(key), IgnoredKey::Foreign, "{key}");
        }
    }

    #[test]
    fn the_reference_describes_each_key() {
        let reference = include_str!("../../docs/reference/compose-files.md");
        for (key, _) in KEYS {
            assert!(reference.contains(&format!("`{key}")), "{key}");
        }
    }
}
