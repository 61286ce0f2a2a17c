//! Finds the paths at which a new version of a service no longer has its data.

use std::path::{Path, PathBuf};

/// A volume or a path of the host that a service mounts.
#[derive(Clone, Debug)]
pub struct DataMount {
    /// The name of the volume followed by the mounted part of it, or an absolute path.
    pub source: PathBuf,
    /// The path in the container.
    pub target: PathBuf,
    /// Whether the service can write to it.
    pub is_writable: bool,
}

impl DataMount {
    /// Returns whether a container with these mounts has the same files at the same path.
    fn is_kept_by(&self, mounts: &[DataMount]) -> bool {
        let around = mounts
            .iter()
            .filter_map(|mount| Some((mount, self.target.strip_prefix(&mount.target).ok()?)));
        let innermost = around.max_by_key(|(mount, _)| &mount.target);
        innermost.is_some_and(|(mount, rest)| mount.source.join(rest) == self.source)
    }

    /// Words the warning for a writable mount that the new `mounts` don't keep.
    pub fn loss(&self, mounts: &[DataMount]) -> Option<String> {
        if !self.is_writable || self.is_kept_by(mounts) {
            return None;
        }
        let source = describe(&self.source);
        let place = match mounts.iter().find(|mount| mount.source == self.source) {
            Some(moved) => format!("are at {} from now on", moved.target.display()),
            None => format!("stay in {source}"),
        };
        Some(format!(
            "no longer has {source} at {}; its files {place}",
            self.target.display()
        ))
    }
}

fn describe(source: &Path) -> String {
    let kind = if source.is_absolute() { "" } else { "volume " };
    format!("{kind}{}", source.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mount(text: &str) -> DataMount {
        let parts: Vec<&str> = text.split(':').collect();
        DataMount {
            source: parts[0].into(),
            target: parts[1].into(),
            is_writable: parts.len() == 2,
        }
    }

    #[test]
    fn data_that_leaves_its_path_is_named() {
        for (old, new, expected) in [
            ("rows:/db", "rows:/db:ro", None),
            ("rows:/db:ro", "", None),
            ("/app/var:/a/var", "/app:/a", None),
            ("rows:/db", "other:/db", Some("stay in volume rows")),
            ("rows:/db", "rows:/new", Some("are at /new from now on")),
            ("/srv:/db", "rows:/db", Some("stay in /srv")),
            (
                "/app/var:/a/var",
                "/app:/a new:/a/var",
                Some("stay in /app/var"),
            ),
        ] {
            let mounts: Vec<_> = new.split_whitespace().map(mount).collect();
            let loss = mount(old).loss(&mounts);
            let end = loss
                .as_deref()
                .and_then(|text| text.split("its files ").nth(1));
            assert_eq!(end, expected, "{old} -> {new}");
        }
    }
}
