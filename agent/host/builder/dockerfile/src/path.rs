//! Paths inside an image or a build context, as text. Symbolic links play no part here.

/// Removes `.`, `..` and repeated slashes. The result is relative to the root, which `..` never
/// leaves, and is empty for the root itself.
pub fn clean(path: &str) -> String {
    let mut names = Vec::new();
    for name in path.split('/') {
        match name {
            "" | "." => {}
            ".." => drop(names.pop()),
            name => names.push(name),
        }
    }
    names.join("/")
}

/// The absolute path of `path` in the working directory `directory`.
pub fn absolute(directory: &str, path: &str) -> String {
    if path.starts_with('/') {
        format!("/{}", clean(path))
    } else {
        format!("/{}", clean(&format!("{directory}/{path}")))
    }
}
