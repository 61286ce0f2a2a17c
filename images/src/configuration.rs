//! Reads the configuration of an image (OCI image specification, config.md).

use oci_spec::image::ImageConfiguration;
use serde_json::Value;

/// The lists that Go programs write as `null` if they are empty, by their JSON pointers.
const LISTS: [&str; 2] = ["/rootfs/diff_ids", "/history"];

/// Parses a configuration, also one in which an empty list is `null`.
pub(crate) fn parse(bytes: &[u8]) -> serde_json::Result<ImageConfiguration> {
    serde_json::from_slice(bytes).or_else(|strict| {
        let mut document: Value = serde_json::from_slice(bytes)?;
        for pointer in LISTS {
            if let Some(list @ Value::Null) = document.pointer_mut(pointer) {
                *list = Value::Array(Vec::new());
            }
        }
        // Only the first error has a line and a column.
        serde_json::from_value(document).map_err(|_| strict)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_without_layers_may_have_null_for_them() {
        let with_layers = |layers: &str| {
            let text = format!(
                r#"{{"os": "linux", "architecture": "amd64", "history": null,
                    "rootfs": {{"type": "layers", "diff_ids": {layers}}}}}"#
            );
            parse(text.as_bytes()).map(|parsed| parsed.rootfs().diff_ids().len())
        };
        assert_eq!(with_layers("null").unwrap(), 0);
        assert_eq!(with_layers(r#"["sha256:aa"]"#).unwrap(), 1);
        assert!(with_layers("7").is_err());
    }
}
