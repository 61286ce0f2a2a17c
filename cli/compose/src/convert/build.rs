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
    let build = Build {
        context: fields.or_default("context", View::string)?,
        dockerfile: fields.maybe("dockerfile", View::text)?.map(PathBuf::from),
        dockerfile_inline: fields.maybe("dockerfile_inline", View::string)?,
        args: fields.or_default("args", View::pairs)?,
        target: fields.maybe("target", View::string)?,
        tags: fields.or_default("tags", View::strings)?,
        labels: fields.or_default("labels", View::pairs)?,
        network: fields.maybe("network", View::parse)?,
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
    const ATTESTATION: &str = "attestations are not supported";
    const PRIVILEGES: &str = "build steps always run without extra privileges";
    fields.unsupported(&[
        ("provenance", ATTESTATION),
        ("sbom", ATTESTATION),
        ("privileged", PRIVILEGES),
        ("entitlements", PRIVILEGES),
        ("isolation", "only the default isolation is supported"),
    ]);
    fields.finish()?;
    if build.dockerfile.is_some() && build.dockerfile_inline.is_some() {
        return Err(view.fault("must have only one of `dockerfile` and `dockerfile_inline`"));
    }
    Ok(build)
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
