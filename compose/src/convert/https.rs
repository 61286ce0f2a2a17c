//! `x-https`, the short form of the ports and labels of a site, or of a list of sites.

use std::collections::BTreeMap;

use model::http::{self, PLAIN_PORT, RulesError, TLS_PORT};
use model::{PortSpec, PublishMode};

use super::tables::Tables;
use crate::error::Result;
use crate::view::{Fields, View};

/// The labels of a service, with those that `x-https` stands for. Adds its ports to `ports`.
pub(super) fn labels(
    fields: &Fields<'_>,
    deploy: &Fields<'_>,
    ports: &mut Vec<PortSpec>,
    tables: &mut Tables<'_>,
) -> Result<BTreeMap<String, String>> {
    let mut labels = deploy.or_default("labels", View::pairs)?;
    let entries = deploy.or_default("labels", View::entries)?.into_iter();
    let mut places: BTreeMap<_, _> = entries
        .map(|(key, view)| (key.text.clone(), view))
        .collect();
    let site = fields.get("x-https");
    let sites = match &site {
        Some(list) if list.node.as_list().is_some() => list.items()?,
        single => single.iter().cloned().collect(),
    };
    for (index, site) in sites.iter().enumerate() {
        let (target, values) = read(site)?;
        if index == 0 {
            ports.extend([PLAIN_PORT, TLS_PORT].map(|published| PortSpec {
                target: target.into(),
                published: published.into(),
                mode: PublishMode::Http.into(),
                ..PortSpec::default()
            }));
        } else {
            labels.insert(http::label(index, "port"), target.to_string());
        }
        for (key, view) in values {
            let label = http::label(index, &key);
            let value = if view.node.as_list().is_some() {
                view.strings()?.join(",")
            } else {
                view.string()?
            };
            if labels.insert(label.clone(), value).is_some() {
                return Err(view.fault(format!("is also set by the label {label}")));
            }
            places.insert(label, view);
        }
        let tls = http::label(index, "tls");
        if !labels.keys().any(|label| label.starts_with(&tls)) {
            labels.insert(tls, "auto".to_owned());
        }
    }
    if let (Err(error), Some(whole)) = (http::rules(&labels), site.clone().or(deploy.get("labels")))
    {
        return Err(match error {
            RulesError::Invalid(label, why) if site.is_some() => {
                places.get(&label).unwrap_or(&whole).fault(why)
            }
            other => whole.fault(other),
        });
    }
    // The file has short names for secrets. A cluster may also have one that the file doesn't list.
    for (label, view) in places.iter().filter(|(label, _)| http::names_secret(label)) {
        match tables.secrets.translate(view, view.text()?)? {
            Some(name) => drop(labels.insert(label.clone(), name)),
            None if site.is_some() => return Err(view.fault("must be one of the file's `secrets`")),
            None => {}
        }
    }
    Ok(labels)
}

/// Returns the port of the container, and the value for the key of each label.
fn read<'a>(site: &View<'a>) -> Result<(u16, Vec<(String, View<'a>)>)> {
    let fields = site.fields()?;
    let mut values = Vec::new();
    // The port of a site is read below.
    for key in http::KEYS.into_iter().filter(|key| *key != "port") {
        let name = key.trim_start_matches("tls.");
        match fields.get(name) {
            Some(view) => values.push((key.to_owned(), view)),
            // A variable that is not set must not switch a protection off.
            None if site.map()?.get(name).is_some() => {
                return Err(site.fault(format!("`{name}` has no value")));
            }
            None => {}
        }
    }
    values.extend(
        fields
            .or_default("headers", View::entries)?
            .into_iter()
            .map(|(name, view)| (format!("headers.{}", name.text), view)),
    );
    let target = fields
        .maybe("port", View::number::<std::num::NonZeroU16>)?
        .filter(|_| fields.get("host").is_some());
    fields.finish()?;
    let target = target.ok_or_else(|| {
        site.fault("must have `host`, and `port`, on which the container listens")
    })?;
    Ok((target.get(), values))
}
