//! `--secret NAME`, `--config source=NAME,target=PATH,mode=0440`.

use model::FileReference;
use spec::fields::{fields, needed};
use spec::mode::file_mode;

use crate::failure::Failure;

/// Parses both forms. Without a target, the file gets the name of the config or secret.
pub(super) fn file(text: &str) -> Result<FileReference, Failure> {
    read(text).map_err(|why| {
        Failure::new(format!(
            "{why}; use NAME or source=NAME,target=PATH,mode=0440"
        ))
    })
}

fn read(text: &str) -> Result<FileReference, Failure> {
    let mut file = FileReference::default();
    if !text.contains('=') {
        file.source = needed("the name", Some(text.to_owned()))?;
        file.target = text.to_owned();
        return Ok(file);
    }
    for (key, value) in fields(text)? {
        let value = needed(&key, value)?;
        match key.as_str() {
            "source" | "src" => file.source = value,
            "target" | "destination" | "dst" => file.target = value,
            "uid" => file.uid = value,
            "gid" => file.gid = value,
            "mode" => file.mode = Some(file_mode(&value)?),
            _ => return Err(Failure::new(format!("unknown key {key:?}"))),
        }
    }
    if file.source.is_empty() {
        return Err(Failure::new("source= is missing"));
    }
    if file.target.is_empty() {
        file.target = file.source.clone();
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::file;

    #[test]
    fn files_are_read() {
        fn check(text: &str, expected: Option<&str>) {
            let read = file(text).ok().map(|file| {
                format!(
                    "{} {} {}:{} {:?}",
                    file.source, file.target, file.uid, file.gid, file.mode
                )
            });
            assert_eq!(read.as_deref(), expected, "{text}");
        }
        check("key", Some("key key : None"));
        check("source=key,target=/etc/key", Some("key /etc/key : None"));
        check(
            "src=key,uid=1,gid=web,mode=0400",
            Some("key key 1:web Some(256)"),
        );
        check("", None);
        check("target=/a", None);
        check("source=", None);
        check("source=a,mode=rw", None);
        check("source=a,owner=b", None);
    }
}
