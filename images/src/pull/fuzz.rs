//! Checks manifests, indexes and configurations from `tests/fuzz`.

use crate::manifest::{Document, Selection, parse, platforms, select};
use crate::media_type::is_layer;
use crate::platform::Platform;
use crate::store;

/// Reads a document like a pull for this platform. Returns whether it is part of an image.
///
/// # Panics
/// If an image for another platform is selected, if something else is accepted as a layer, or if
/// the store reads the manifest differently.
pub fn manifest(data: &[u8]) -> bool {
    let host = Platform::host();
    let config = crate::configuration::parse(data);
    if let Ok(config) = &config {
        let platform = Platform::new(
            &config.os().to_string(),
            &config.architecture().to_string(),
            config.variant().as_deref(),
        );
        let fits = host.rank(&platform).is_some();
        assert!(!fits || platform.os == "linux", "{platform}");
    }
    let manifest = match parse(data, None) {
        Err(_) => return config.is_ok(),
        Ok(Document::Index(entries)) => {
            match select(&entries, &host) {
                Selection::Match(entry) => assert!(entry.platform.is_some(), "{entry:?}"),
                Selection::Unspecified(all) => {
                    assert!(all.iter().all(|one| one.platform.is_none()))
                }
            }
            assert!(platforms(&entries).len() <= entries.len());
            return true;
        }
        Ok(Document::Manifest(manifest)) => manifest,
    };
    for layer in &manifest.layers {
        assert!(is_layer(&layer.media_type), "{layer:?}");
    }
    if let Ok(kept) = serde_json::from_slice::<store::Manifest>(data) {
        let pulled = [&manifest.config].into_iter().chain(&manifest.layers);
        let pulled: Vec<String> = pulled.map(|blob| blob.digest.to_string()).collect();
        let kept = [kept.config].into_iter().chain(kept.layers);
        let kept: Vec<String> = kept.map(|blob| blob.digest).collect();
        assert_eq!(pulled, kept);
    }
    true
}

#[cfg(test)]
mod tests {
    #[test]
    fn seeds_are_parts_of_images() {
        let seeds = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/fuzz/seeds/manifest");
        for seed in std::fs::read_dir(seeds).expect("seeds") {
            let path = seed.expect("a seed").path();
            let data = std::fs::read(&path).expect("a seed");
            assert!(super::manifest(&data), "{}", path.display());
        }
    }
}
