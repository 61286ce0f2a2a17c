//! Parses the names in a layer: normalizes paths, and recognises whiteouts.

/// A name from an archive as a path relative to the layer's root.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ClampedPath {
    /// Components joined by `/`, without `.`, `..`, empty ones, or a leading slash. Empty for the
    /// root itself.
    pub(super) path: Vec<u8>,
    /// The name had a `..` that would leave the root.
    pub(super) escaped: bool,
}

/// Resolves a name like a path in a root directory: `/` is the layer's root, and `..` can't leave
/// it.
pub(super) fn clamp(name: &[u8]) -> ClampedPath {
    let mut parts: Vec<&[u8]> = Vec::new();
    let mut escaped = false;
    for part in name.split(|byte| *byte == b'/') {
        match part {
            b"" | b"." => {}
            b".." => escaped |= parts.pop().is_none(),
            _ => parts.push(part),
        }
    }
    ClampedPath {
        path: parts.join(&b'/'),
        escaped,
    }
}

/// Splits a path into its parent and the last component; `None` for the root.
pub(super) fn split(path: &[u8]) -> Option<(&[u8], &[u8])> {
    if path.is_empty() {
        return None;
    }
    Some(match path.iter().rposition(|byte| *byte == b'/') {
        Some(slash) => (&path[..slash], &path[slash + 1..]),
        None => (&path[..0], path),
    })
}

/// `directory/name`, or `name` in the root.
pub(super) fn join(directory: &[u8], name: &[u8]) -> Vec<u8> {
    if directory.is_empty() {
        name.to_vec()
    } else {
        [directory, b"/", name].concat()
    }
}

/// The path itself and all its parents without the root, longest first.
pub(super) fn self_and_parents(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::successors((!path.is_empty()).then_some(path), |path| {
        split(path)
            .map(|(above, _)| above)
            .filter(|above| !above.is_empty())
    })
}

/// The kind of a file name (image-spec, layer.md, "Whiteouts").
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NameKind<'a> {
    /// A normal name.
    Normal,
    /// `.wh.NAME`: hides NAME in the layers below.
    Whiteout(&'a [u8]),
    /// `.wh..wh..opq`: hides the content of this directory in the layers below.
    Opaque,
    /// `.wh..wh.*`: internal files of the old AUFS driver, which are ignored.
    AufsInternal,
    /// `.wh.`, `.wh..`, `.wh...`: would hide the directory itself or its parent.
    Malformed,
}

/// Classifies the last component of a path.
pub(super) fn name_kind(name: &[u8]) -> NameKind<'_> {
    let Some(hidden) = name.strip_prefix(b".wh.") else {
        return NameKind::Normal;
    };
    match hidden {
        b"" | b"." | b".." => NameKind::Malformed,
        b".wh..opq" => NameKind::Opaque,
        _ if hidden.starts_with(b".wh.") => NameKind::AufsInternal,
        _ => NameKind::Whiteout(hidden),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn names_are_clamped_to_the_root() {
        for (name, path, escaped) in [
            ("a/b", "a/b", false),
            ("./a//b/", "a/b", false),
            ("/a", "a", false),
            ("a/../b", "b", false),
            ("../a", "a", true),
            ("a/../../b", "b", true),
            ("", "", false),
            (".", "", false),
            ("/", "", false),
            ("..", "", true),
            ("...", "...", false),
        ] {
            let expected = ClampedPath {
                path: path.as_bytes().to_vec(),
                escaped,
            };
            assert_eq!(clamp(name.as_bytes()), expected, "{name}");
        }
    }

    #[test]
    fn whiteouts_are_read_from_names() {
        for (name, expected) in [
            ("x", NameKind::Normal),
            (".wh", NameKind::Normal),
            (".wh.x", NameKind::Whiteout(b"x")),
            (".wh..x", NameKind::Whiteout(b".x")),
            (".wh..wh..opq", NameKind::Opaque),
            (".wh..wh.plnk", NameKind::AufsInternal),
            (".wh.", NameKind::Malformed),
            (".wh..", NameKind::Malformed),
            (".wh...", NameKind::Malformed),
            (".wh....", NameKind::Whiteout(b"...")),
        ] {
            assert_eq!(name_kind(name.as_bytes()), expected, "{name}");
        }
    }

    #[test]
    fn paths_are_split_and_joined() {
        assert_eq!(split(b""), None);
        assert_eq!(split(b"a"), Some((&b""[..], &b"a"[..])));
        assert_eq!(split(b"a/b/c"), Some((&b"a/b"[..], &b"c"[..])));
        assert_eq!(join(b"", b"a"), b"a");
        assert_eq!(join(b"a/b", b"c"), b"a/b/c");
        assert_eq!(
            self_and_parents(b"a/b/c").collect::<Vec<_>>(),
            [&b"a/b/c"[..], b"a/b", b"a"]
        );
        assert_eq!(self_and_parents(b"").count(), 0);
    }

    proptest! {
        #[test]
        fn a_clamped_name_never_leaves(name in "[a.b/]{0,24}") {
            let clamped = clamp(name.as_bytes());
            for part in clamped.path.split(|byte| *byte == b'/').filter(|_| !clamped.path.is_empty()) {
                prop_assert!(!matches!(part, b"" | b"." | b".."));
            }
            let again = clamp(&clamped.path);
            prop_assert_eq!(again, ClampedPath { path: clamped.path, escaped: false });
        }
    }
}
