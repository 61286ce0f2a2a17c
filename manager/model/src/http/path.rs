//! Compares paths in the broadest way in which an application may read them, so that no other
//! spelling gets past the rules of a path.

use std::borrow::Cow;

/// Returns the path that tasks get if rules depend on it. It lacks the segments `.` and `..`, also
/// if they are encoded (RFC 3986, section 5.2.4). It begins with only one slash, because URL
/// parsers take what follows two for a host name.
pub fn resolve(path: &str) -> Cow<'_, str> {
    if is_plain(path) {
        return path.into();
    }
    let mut kept = Vec::new();
    let mut segments = path.split('/').skip(1).peekable();
    while let Some(segment) = segments.next() {
        match &*unescape(segment) {
            "." => {}
            ".." => drop(kept.pop()),
            _ => {
                kept.push(segment);
                continue;
            }
        }
        kept.extend(segments.peek().is_none().then_some(""));
    }
    format!("/{}", kept.join("/").trim_start_matches(['/', '\\'])).into()
}

/// The form that is compared: without escapes, empty segments and `;` parameters, and with `/` for
/// `\`. Returns `None` if applications read it in different ways: it has dot segments or NUL, or
/// begins with an encoded slash.
pub fn decode(path: &str) -> Option<Cow<'_, str>> {
    if is_plain(path) {
        return Some(path.into());
    }
    let mut decoded = String::new();
    for segment in unescape(path).split(['/', '\\']) {
        match segment.split(';').next().unwrap_or_default() {
            "" => {}
            "." | ".." => return None,
            name => decoded.extend(["/", name]),
        }
    }
    // Whether an encoded slash ends a parameter depends on the application too.
    let mut parameters = path
        .split('/')
        .filter_map(|segment| segment.split_once(';'));
    let has_slash = |text: &str| unescape(text).contains(['/', '\\']);
    let start = path.get(1..4).filter(|start| start.starts_with('%'));
    let is_unclear = parameters.any(|(_, parameter)| has_slash(parameter))
        || start.is_some_and(has_slash)
        || decoded.contains('\0');
    (!is_unclear).then_some(decoded.into())
}

/// A valid prefix in the form for [`is_below`]. Prefixes with the same key match the same paths.
pub fn key(prefix: &str) -> String {
    decode(prefix)
        .unwrap_or(prefix.into())
        .trim_end_matches('/')
        .to_ascii_lowercase()
}

/// Whether a [decoded](decode) path is that of a [`key`] or below it, in upper or lower case.
pub fn is_below(path: &str, key: &str) -> bool {
    key.is_empty()
        || path
            .split_at_checked(key.len())
            .is_some_and(|(start, rest)| {
                start.eq_ignore_ascii_case(key) && (rest.is_empty() || rest.starts_with('/'))
            })
}

/// Returns whether all applications read a path in the same way.
pub fn is_plain(path: &str) -> bool {
    !path
        .as_bytes()
        .windows(2)
        .any(|pair| matches!(pair, [b'/', b'/' | b'.'] | [_, b'%' | b';' | b'\\']))
}

fn unescape(text: &str) -> Cow<'_, str> {
    percent_encoding::percent_decode_str(text).decode_utf8_lossy()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_a_path_is_below_it_or_refused() {
        let judge =
            |path| decode(&resolve(path)).map(|decoded| is_below(&decoded, &key("/Admin/")));
        for path in [
            "/admin",
            "/ADMIN/x",
            "/%61dmin/",
            "/admin%2f",
            "//admin",
            "/./admin",
            "/x/%2e%2E/admin",
            "/../admin",
            "/admin;a/x",
            "/admin\\x",
        ] {
            assert_eq!(judge(path), Some(true), "{path}");
        }
        for path in [
            "/",
            "*",
            "/admins",
            "/x/admin",
            "/admin/..",
            "/a%2Fb",
            "/100%",
            "/.well-known/x",
        ] {
            assert_eq!(judge(path), Some(false), "{path}");
        }
        for path in ["/a%2f..", "/a/..;", "/a%00", "/;%2fa", "/%2Fa", "/%5ca"] {
            assert_eq!(judge(path), None, "{path}");
        }
    }

    #[test]
    fn only_dot_segments_and_leading_slashes_change_what_tasks_get() {
        for (path, expected) in [
            ("/a/b/../c", "/a/c"),
            ("/a/.", "/a/"),
            ("/..", "/"),
            ("//a/b", "/a/b"),
            ("/\\a/b", "/a/b"),
            ("/x/..//a", "/a"),
            ("/a//%7e%2F;b/", "/a//%7e%2F;b/"),
        ] {
            assert_eq!(resolve(path), expected);
        }
    }
}
