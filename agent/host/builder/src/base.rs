//! Finds or pulls the images that a build starts from or copies from.

use dockerfile::ImageName;
use engine::{Engine, ErrorKind};
use images::{Digest, Image, Lease, Origin, Platform, Reference};

use crate::document::Document;
use crate::error::{Error, Result};
use crate::progress::Running;
use crate::request::{Request, Source};

/// The prefix that, followed by the context's name, names the image of an additional context in a
/// plan, if that image has no reference.
pub(crate) const OF_CONTEXT: &str = "the context ";

/// Returns an image whose layers are kept as long as the lease and the request.
pub(crate) fn resolve(
    engine: &Engine,
    lease: &Lease,
    name: &ImageName,
    request: &Request,
    step: &Running<'_>,
) -> Result<Document> {
    let platform = platform(&name.platform)?;
    match name
        .reference
        .strip_prefix(OF_CONTEXT)
        .and_then(|name| request.contexts.get(name))
    {
        Some(Source::Built(built)) => {
            let documents = built
                .documents
                .iter()
                .map(|(platform, document)| (platform.clone(), document));
            return best(documents.collect(), &platform).cloned();
        }
        Some(Source::Layout(layout)) => {
            return of_layout(&Origin::Layout(layout.clone()), &platform, lease, step);
        }
        _ if name.reference == "scratch" => return Ok(Document::empty(platform)),
        _ => {}
    }

    if let Some(id) = earlier_build(request, &name.reference)
        && let Some(built) = open(engine, lease, &engine.images().get(&id.to_string())?)?
        && platform.rank(&built.platform).is_some()
    {
        step.mark_cached();
        return Ok(built);
    }

    if let Some(tenant) = &request.tenant {
        // Only the managers that it was pushed to have it, and any of them may lead.
        let reference = name.reference.parse::<Reference>();
        if reference.is_ok_and(|reference| reference.is_in_cluster()) {
            return Err(Error::Invalid(format!(
                "the build of a followed stack can't use {}, which is only in the cluster; build it in the same commit, or deploy with a key from CI",
                name.reference
            )));
        }
        let checked = tenant.check_image(&name.reference);
        checked.map_err(|refusal| Error::Invalid(refusal.to_string()))?;
    }

    match engine.images().get(&name.reference) {
        Ok(image) if !request.pull && request.tenant.is_none() => {
            let local = open(engine, lease, &image)?;
            if let Some(local) = local.filter(|local| platform.rank(&local.platform).is_some()) {
                step.mark_cached();
                return Ok(local);
            }
        }
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error.into()),
        _ => {}
    }
    let options = engine.images().pull_options(Some(&name.platform))?;
    let mut source = name.reference.clone();
    let reference: Reference = source.parse().map_err(images::Error::from)?;
    // The store has one image for each name. One that this host can't run must not take the name,
    // so it is pulled by its digest. Nor may a tenant change what a name means for others.
    let keeps_name = Platform::host().rank(&platform).is_some() && request.tenant.is_none();
    if !keeps_name && reference.digest().is_none() {
        let digest = images::current_digest(&reference, &options)?;
        source = format!("{}@{digest}", reference.familiar_name());
    }
    let image = engine
        .images()
        .pull(&source, &options, &step.pull_progress());
    step.check()?;
    let image = image?;
    let mut document = open(engine, lease, &image)?.ok_or_else(|| {
        Error::Invalid(format!(
            "a layer of {source} is missing from the store; repair it with `minictl image verify`"
        ))
    })?;

    if request.tenant.is_some() && reference.digest().is_none() {
        document.base_image = Some(format!("{reference}@{}", image.digest));
    }
    Ok(document)
}

fn earlier_build<'a>(request: &'a Request, name: &str) -> Option<&'a Digest> {
    let reference: Reference = name.parse().ok()?;
    request.earlier_builds.get(&reference.canonical())
}

pub(crate) fn platform(text: &str) -> Result<Platform> {
    Ok(text.parse().map_err(images::Error::from)?)
}

/// `None` if a part of the image has been removed.
fn open(engine: &Engine, lease: &Lease, image: &Image) -> Result<Option<Document>> {
    let store = engine.images().store()?;
    let layers = store.layers_of(image)?;
    if lease.keep(&layers)? {
        Document::parse(&store.read_blob(&image.id)?, layers).map(Some)
    } else {
        Ok(None)
    }
}

fn of_layout(
    origin: &Origin,
    platform: &Platform,
    lease: &Lease,
    step: &Running<'_>,
) -> Result<Document> {
    let mut images = Vec::new();
    for image in origin.images()? {
        let config = image.config.to_string().into_bytes();
        images.push((
            Document::parse(&config, Vec::new())?.platform,
            (config, image.layers),
        ));
    }
    let (config, offered) = best(images, platform)?;
    let mut layers = Vec::new();
    for layer in offered {
        step.check()?;
        layers.push(origin.fetch(&layer, &layers, lease, &step.pull_progress())?);
    }
    Document::parse(&config, layers)
}

fn best<T>(images: Vec<(Platform, T)>, wanted: &Platform) -> Result<T> {
    let ranked = images
        .into_iter()
        .filter_map(|(platform, image)| Some((wanted.rank(&platform)?, image)));
    let best = ranked.max_by_key(|(rank, _)| *rank).map(|(_, image)| image);
    best.ok_or_else(|| Error::Invalid(format!("the context has no image for {wanted}")))
}
