//! The option `--secret` of a build.

use compose::BuildSecret;
use spec::fields::{fields, needed};

use crate::Error;

/// Parses the value of `--secret`, and returns the ID and the source. With only an ID, the source
/// is the variable of that name if it `is_set`, and else the file.
pub fn secret(text: &str, is_set: impl Fn(&str) -> bool) -> Result<(String, BuildSecret), Error> {
    let mut id = None;
    let mut kind = None;
    let mut source = None;
    let mut env = None;
    for (key, value) in fields(text).map_err(String::from)? {
        let field = match key.as_str() {
            "id" => &mut id,
            "type" => &mut kind,
            "src" | "source" => &mut source,
            "env" => &mut env,
            _ => return Err(format!("unknown option {key}; use id, src or env").into()),
        };
        *field = Some(needed(&key, value).map_err(String::from)?);
    }
    let id = id.ok_or_else(|| Error::refused("it has no ID; add id=NAME"))?;
    let secret = match (kind.as_deref(), source, env) {
        (None | Some("env"), None, Some(name)) => BuildSecret::Variable(name),
        (Some("env"), name, None) => BuildSecret::Variable(name.unwrap_or(id.clone())),
        (None, None, None) if is_set(&id) => BuildSecret::Variable(id.clone()),
        (None | Some("file"), path, None) => BuildSecret::File(path.unwrap_or(id.clone()).into()),
        _ => return Err(Error::refused("use either src=FILE or env=NAME")),
    };
    Ok((id, secret))
}
