//! `build`: how the image of a service is made.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::container;
use super::tables::Tables;
use crate::error::Result;
use crate::host::{Build, BuildSecret};
use crate::view::View;

/// Reads the long form, in which paths are absolute.
pub(super) fn read(view: &View<'_>, tables: &Tables<'_>) -> Result<Build> {
    let fields = view.fields()?;
    let ulimits = fields.or_default("ulimits", container::ulimits)?;
    let entitlements = fields.or_default("entitlements", entitlements)?;
    let is_privileged = fields.or_default("privileged", View::boolean)?;
    let build = Build {
        context: fields.or_default("context", View::string)?,
        dockerfile: fields.maybe("dockerfile", View::text)?.map(PathBuf::from),
        dockerfile_inline: fields.maybe("dockerfile_inline", View::string)?,
        args: fields.or_default("args", View::pairs)?,
        target: fields.maybe("target", View::string)?,
        tags: fields.or_default("tags", View::strings)?,
        labels: fields.or_default("labels", View::pairs)?,
        network: fields.maybe("network", View::parse)?,
        allow_host_network: entitlements.contains(&Entitlement::HostNetwork),
        allow_privileged: is_privileged || entitlements.contains(&Entitlement::Insecure),
        extra_hosts: fields.or_default("extra_hosts", View::parsed)?,
        shm_size: fields.maybe("shm_size", View::parse)?,
        ulimits: ulimits.into_values().collect(),
        secrets: fields.or_default("secrets", |view| secrets(view, tables))?,
        ssh: fields.or_default("ssh", agents)?,
        contexts: fields.or_default("additional_contexts", View::pairs)?,
        no_cache: fields.or_default("no_cache", View::boolean)?,
        no_cache_stages: fields.or_default("no_cache_filter", View::strings)?,
        cache_from: fields.or_default("cache_from", View::strings)?,
        cache_to: fields.or_default("cache_to", View::strings)?,
        pull: fields.or_default("pull", View::boolean)?,
        platform: fields.or_default("platforms", platform)?,
        always: false,
        is_only_source: false,
    };
    fields.maybe("provenance", attestation)?;
    fields.maybe("sbom", attestation)?;
    fields.unsupported(&[("isolation", "only the default isolation is supported")]);
    fields.finish()?;
    if build.dockerfile.is_some() && build.dockerfile_inline.is_some() {
        return Err(view.fault("must have only one of `dockerfile` and `dockerfile_inline`"));
    }
    Ok(build)
}

/// Something that a Dockerfile may only ask for with permission.
#[derive(Clone, Copy, PartialEq)]
enum Entitlement {
    HostNetwork,
    Insecure,
}

fn entitlements(view: &View<'_>) -> Result<Vec<Entitlement>> {
    let known = [
        ("network.host", Entitlement::HostNetwork),
        ("security.insecure", Entitlement::Insecure),
    ];
    let mut entitlements = Vec::new();
    for item in view.items()? {
        if item.text()?.split('=').next() == Some("device") {
            item.warn("ignored: `RUN --device` is not supported");
        } else {
            entitlements.push(item.choice(&known)?);
        }
    }
    Ok(entitlements)
}

/// Warns about an attestation, unless it is turned off.
fn attestation(view: &View<'_>) -> Result<()> {
    let is_off = matches!(view.boolean(), Ok(false)) || view.text()?.contains("disabled=true");
    if !is_off {
        view.warn("attestations are not supported");
    }
    Ok(())
}

fn secrets(view: &View<'_>, tables: &Tables<'_>) -> Result<BTreeMap<String, BuildSecret>> {
    let secret = |item: &View<'_>| {
        let fields = item.fields()?;
        let source = fields.get("source");
        let target = fields.maybe("target", View::string)?;
        const MOUNT: &str = "set it in the Dockerfile, in `RUN --mount=type=secret`";
        fields.unsupported(&[("uid", MOUNT), ("gid", MOUNT), ("mode", MOUNT)]);
        fields.finish()?;
        let source =
            source.ok_or_else(|| item.fault("must have `source`, the name of the secret"))?;
        let id = target.unwrap_or(source.string()?);
        Ok((id, tables.secrets.for_build(&source)?))
    };
    view.items()?.iter().map(secret).collect()
}

/// Reads the SSH agents of a build, each given as `default` or `ID=PATH`.
fn agents(view: &View<'_>) -> Result<BTreeMap<String, Option<PathBuf>>> {
    let agent = |(id, path): (String, String)| {
        let path = (!path.is_empty()).then(|| view.notes.resolve(view.at(), &path));
        (id, path)
    };
    Ok(view.pairs()?.into_iter().map(agent).collect())
}

fn platform(view: &View<'_>) -> Result<Option<String>> {
    let mut platforms = view.strings()?;
    if platforms.len() > 1 {
        view.warn("the image is built only for the service's `platform`, or else for this host");
        return Ok(None);
    }
    Ok(platforms.pop())
}
