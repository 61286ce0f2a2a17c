//! `minictl images`: lists the images in the store, or those of the cluster.

use api::v1::ImageView;
use engine::docker::image::{FILTERS, matching};
use engine::{ImageSummary, matches_reference};
use jiff::Timestamp;
use serde_json::{Value, json};
use spec::units::decimal;

use crate::arguments::image::store::LsArgs;
use crate::cluster_images;
use crate::commands::container::view::moment;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::output::filter::{self, Filter};
use crate::output::format::{Columns, listing};
use crate::output::{age, short_id};

const ALL: &[(&str, &str)] = &[
    ("Repository", "REPOSITORY"),
    ("Tag", "TAG"),
    ("Digest", "DIGEST"),
    ("ID", "IMAGE ID"),
    ("CreatedSince", "CREATED"),
    ("CreatedAt", "CREATED AT"),
    ("Size", "SIZE"),
];

const COLUMNS: Columns = Columns {
    all: ALL,
    shown: &["Repository", "Tag", "ID", "CreatedSince", "Size"],
};

const WITH_DIGESTS: Columns = Columns {
    all: ALL,
    shown: &["Repository", "Tag", "Digest", "ID", "CreatedSince", "Size"],
};

const OF_CLUSTER: Columns = Columns {
    all: &[
        ("Repository", "REPOSITORY"),
        ("Tag", "TAG"),
        ("ID", "IMAGE ID"),
        ("Pushed", "PUSHED"),
        ("Size", "COMPRESSED SIZE"),
        ("Managers", "MANAGERS"),
        ("Services", "SERVICES"),
    ],
    shown: &[
        "Repository",
        "Tag",
        "ID",
        "Pushed",
        "Size",
        "Managers",
        "Services",
    ],
};

/// Prints a row for each name of each image.
pub(crate) fn list(args: LsArgs, invocation: &Invocation) -> Outcome {
    let known = if args.cluster {
        &["reference"]
    } else {
        FILTERS
    };
    let mut filters = filter::parse_all(&args.filters, known)?;
    if let Some(pattern) = &args.reference {
        filters.push(Filter::new("reference", pattern, known)?);
    }
    let now = Timestamp::now();
    let rows: Vec<Value> = if args.cluster {
        let is_named = |row: &Value| {
            let name = |field: &str| row[field].as_str().unwrap_or_default();
            filter::passes(&filters, |_, pattern| {
                matches_reference(name("Repository"), name("Tag"), pattern)
            })
        };
        let images = cluster_images::list(&invocation.client()?, "")?.into_iter();
        images
            .map(|image| cluster_row(image, args.no_trunc, now))
            .filter(is_named)
            .collect()
    } else {
        let images = matching(&invocation.engine()?, &filters)?.into_iter();
        images
            .flat_map(|image| rows(&image, args.no_trunc, now))
            .collect()
    };
    if args.quiet && args.format.is_none() {
        let mut ids: Vec<&str> = rows.iter().filter_map(|row| row["ID"].as_str()).collect();
        ids.dedup();
        print(&ids.iter().map(|id| format!("{id}\n")).collect::<String>())?;
        return Ok(0);
    }
    let columns = if args.cluster {
        &OF_CLUSTER
    } else if args.digests {
        &WITH_DIGESTS
    } else {
        &COLUMNS
    };
    print(&listing(&rows, columns, args.format.as_deref())?)?;
    Ok(0)
}

const NONE: &str = "<none>";

fn rows(image: &ImageSummary, full: bool, now: Timestamp) -> Vec<Value> {
    let created: Option<Timestamp> = image.created.as_deref().and_then(|text| text.parse().ok());
    let row = |(repository, tag): (String, String), digest: String| {
        json!({
            "Repository": repository,
            "Tag": tag,
            "Digest": digest,
            "ID": short_id(&image.id.to_string(), full),
            "CreatedSince": created.map_or_else(|| "N/A".to_owned(), |then| age::ago(then, now)),
            "CreatedAt": created.map_or_else(|| "N/A".to_owned(), moment),
            "Size": decimal(image.size),
        })
    };
    if image.references.is_empty() {
        return vec![row(
            (NONE.to_owned(), NONE.to_owned()),
            image.digest.to_string(),
        )];
    }
    // As in Docker, a name with a digest has a row only if its repository has no tag here.
    let is_tagged = |repository: String| {
        image.digests.keys().any(|reference| {
            reference.digest().is_none() && reference.familiar_name() == repository
        })
    };
    let names = image.digests.iter();
    names
        .filter(|(name, _)| name.digest().is_none() || !is_tagged(name.familiar_name()))
        .map(|(name, digest)| row(split(&name.to_string()), digest.to_string()))
        .collect()
}

/// An image whose name was removed or pushed again has no tag.
fn cluster_row(view: ImageView, full: bool, now: Timestamp) -> Value {
    let image = view.image.unwrap_or_default();
    let (repository, tag) = split(image.name());
    let pushed = Timestamp::from(image.meta.created_at);
    json!({
        "Repository": repository,
        "Tag": if image.superseded_at.is_none() { tag.as_str() } else { NONE },
        "ID": short_id(image.image_id(), full),
        "Pushed": age::ago(pushed, now),
        "Size": decimal(image.blobs.iter().map(|blob| blob.size).sum()),
        "Managers": view.managers.join(", "),
        "Services": view.services.join(", "),
    })
}

/// A reference as people see it, in repository and tag.
pub(crate) fn split(reference: &str) -> (String, String) {
    let named = reference
        .split_once('@')
        .map_or(reference, |(named, _)| named);
    match named.rsplit_once(':') {
        Some((repository, tag)) if !tag.contains('/') => (repository.to_owned(), tag.to_owned()),
        _ => (named.to_owned(), NONE.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_split() {
        fn check(reference: &str, repository: &str, tag: &str) {
            assert_eq!(split(reference), (repository.to_owned(), tag.to_owned()));
        }
        check("redis:7", "redis", "7");
        check("host:5000/a/b:1.2", "host:5000/a/b", "1.2");
        check("host:5000/a/b", "host:5000/a/b", NONE);
        check("redis@sha256:aa", "redis", NONE);
        check("redis:7@sha256:aa", "redis", "7");
    }
}
