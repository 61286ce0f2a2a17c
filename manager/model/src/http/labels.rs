//! From the labels of a service to the rules of its sites.
//!
//! The labels of the first site are `mini.http.KEY`, and those of further ones `mini.http.2.KEY`,
//! `mini.http.3.KEY` and so on.

use std::collections::BTreeMap;

use super::{HttpRules, RulesError, TlsSecrets, path};

/// What every label of ours begins with.
pub const PREFIX: &str = "mini.http.";

const CERTIFICATE: &str = "tls.certificate";
const KEY: &str = "tls.key";
const USERS: &str = "basic-auth";

/// The keys of a site, except `headers.NAME`.
pub const KEYS: [&str; 32] = [
    "host",
    "path",
    CERTIFICATE,
    KEY,
    "retries",
    "timeout",
    "protocol",
    "tls",
    "redirect-from",
    "hsts",
    "compress",
    USERS,
    "forward-auth",
    "forward-auth-headers",
    "allow",
    "protect",
    "rate-limit",
    "max-body",
    "strip-prefix",
    "sticky",
    "maintenance",
    "trusted-proxies",
    "proxy-protocol",
    "wait",
    "error-margin",
    "keep-old",
    "port",
    "http2",
    "log-addresses",
    "log-paths",
    "probe-path",
    "probe-interval",
];

/// The most sites that a service can have.
const MAX_SITES: usize = 32;

/// Returns the label for a key of the site with this index, from 0.
pub fn label(index: usize, key: &str) -> String {
    match index {
        0 => format!("{PREFIX}{key}"),
        _ => format!("{PREFIX}{}.{key}", index + 1),
    }
}

/// Whether a key of a site only makes sense with that site's own host names.
pub fn is_of_host_name(key: &str) -> bool {
    [CERTIFICATE, KEY, "redirect-from"].contains(&key)
}

/// Returns the index of the site and the key that a label is about; `None` if it is not ours.
pub fn split_label(label: &str) -> Option<(usize, &str)> {
    let rest = label.strip_prefix(PREFIX)?;
    let numbered = rest.split_once('.').and_then(|(digits, key)| {
        let number: usize = digits.parse().ok()?;
        let is_valid = (2..=MAX_SITES).contains(&number) && number.to_string() == digits;
        is_valid.then(|| (number - 1, key))
    });
    Some(numbered.unwrap_or((0, rest)))
}

/// Returns whether the value of a label is the name of a secret.
pub fn names_secret(label: &str) -> bool {
    matches!(split_label(label), Some((_, CERTIFICATE | KEY | USERS)))
}

/// Returns the names of the secrets that the ingress needs for a service.
pub fn secrets(labels: &BTreeMap<String, String>) -> impl Iterator<Item = &str> {
    let named = labels.iter().filter(|(label, _)| names_secret(label));
    named.map(|(_, secret)| secret.trim())
}

/// Parses the labels of a service into its sites, of which there is at least one. Unknown labels
/// that begin with `mini.http.` are refused, because a typo would otherwise go unnoticed.
///
/// # Errors
/// The message says what to write.
pub fn rules(labels: &BTreeMap<String, String>) -> Result<Vec<HttpRules>, RulesError> {
    let mut by_site: BTreeMap<usize, BTreeMap<&str, &str>> = [(0, BTreeMap::new())].into();
    for (label, value) in labels {
        if let Some((index, key)) = split_label(label) {
            by_site.entry(index).or_default().insert(key, value.trim());
        }
    }
    let mut sites: Vec<HttpRules> = Vec::new();
    for (index, values) in by_site {
        let invalid = |key: &str, why: String| RulesError::Invalid(label(index, key), why.clone());
        if index != sites.len() {
            let why = format!("no site has the number {}", sites.len() + 1);
            return Err(invalid("host", why));
        }
        let mut of_service = ["error-margin", "keep-old"].into_iter();
        if let Some(key) = of_service.find(|key| index > 0 && values.contains_key(key)) {
            let why = "applies to the whole service; set it on the first site";
            return Err(invalid(key, why.to_owned()));
        }
        let site = site(index, &values)?;
        if let Some(other) = sites.iter().position(|other| other.has_route_of(&site)) {
            let why = format!("has the same host and path as site {}", other + 1);
            return Err(invalid("host", why));
        }
        sites.push(site);
    }
    Ok(sites)
}

fn site(index: usize, values: &BTreeMap<&str, &str>) -> Result<HttpRules, RulesError> {
    let mut rules = HttpRules::default();
    for (key, value) in values {
        match rules.set(key, value) {
            Ok(true) => {}
            Ok(false) => {
                let headers = ["headers.NAME"];
                let known = [&KEYS[..], &headers].concat();
                let known = format!("{PREFIX}{}", known.join(", ."));
                return Err(RulesError::Unknown(label(index, key), known));
            }
            Err(why) => return Err(RulesError::Invalid(label(index, key), why.to_string())),
        }
    }
    rules.tls = match (values.get(CERTIFICATE), values.get(KEY)) {
        (None, None) => None,
        (Some(&""), Some(_)) | (Some(_), Some(&"")) => return Err(RulesError::EmptySecret),
        (Some(certificate), Some(key)) => Some(TlsSecrets {
            certificate: (*certificate).to_owned(),
            key: (*key).to_owned(),
        }),
        _ => return Err(RulesError::OneSecret),
    };
    match rules.contradiction() {
        Some((key, why)) => Err(RulesError::Invalid(label(index, key), why.to_owned())),
        None => Ok(rules),
    }
}

impl HttpRules {
    /// Returns whether both want the same requests of a port.
    pub(super) fn has_route_of(&self, other: &HttpRules) -> bool {
        let is_shared = |name: &String| other.names().any(|theirs| theirs == name);
        let has_same_host =
            self.names().any(is_shared) || (self.hosts.is_empty() && other.hosts.is_empty());
        has_same_host && path::key(&self.path_prefix) == path::key(&other.path_prefix)
    }
}

/// Gives the labels that a rollback restores the certificates and the users of the `current` ones,
/// if both have them: the old certificate has usually expired, and old passwords were revoked.
/// Returns whether that changed them.
pub fn keep_secrets(
    current: &BTreeMap<String, String>,
    restored: &mut BTreeMap<String, String>,
) -> bool {
    let (Ok(current_sites), Ok(old_sites)) = (rules(current), rules(restored)) else {
        return false;
    };
    let before = restored.clone();
    for (index, then) in old_sites.iter().enumerate() {
        // The sites may be in another order now. A single one may also have other names.
        let now = match (&current_sites[..], old_sites.len()) {
            ([only], 1) => Some(only),
            (all, _) => all.iter().find(|now| now.has_route_of(then)),
        };
        let Some(now) = now else { continue };
        if let (Some(users), Some(_)) = (&now.basic_auth, &then.basic_auth) {
            restored.insert(label(index, USERS), users.clone());
        }
        if let (Some(tls), Some(_)) = (&now.tls, &then.tls)
            && now.hosts == then.hosts
        {
            restored.insert(label(index, CERTIFICATE), tls.certificate.clone());
            restored.insert(label(index, KEY), tls.key.clone());
        }
    }
    *restored != before
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(words: &str) -> BTreeMap<String, String> {
        let pairs = words.split(' ').filter_map(|word| word.split_once('='));
        let labels = pairs.map(|(key, value)| (format!("{PREFIX}{key}"), value.to_owned()));
        labels.collect()
    }

    #[test]
    fn each_site_has_only_its_own_labels() {
        let given =
            labels("host=api basic-auth=team 2.host=console 2.port=9001 2.basic-auth=staff");
        let sites = rules(&given).unwrap();
        let ports: Vec<_> = sites.iter().map(|site| site.port).collect();
        assert_eq!(ports, [None, Some(9001)]);
        assert_eq!(sites[1].hosts, ["console"]);
        assert_eq!(secrets(&given).collect::<Vec<_>>(), ["staff", "team"]);
    }

    #[test]
    fn a_rollback_brings_no_old_password_back() {
        let check = |current: &str, old: &str, expected: &str| {
            let mut restored = labels(old);
            assert!(keep_secrets(&labels(current), &mut restored));
            assert_eq!(restored, labels(expected));
        };
        check("basic-auth=new", "basic-auth=old", "basic-auth=new");
        check(
            "host=b basic-auth=new 2.host=a",
            "host=a 2.host=b 2.basic-auth=old",
            "host=a 2.host=b 2.basic-auth=new",
        );
    }
}
