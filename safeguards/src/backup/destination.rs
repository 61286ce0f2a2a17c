//! Where backups go, and the secret that opens them.

use std::path::PathBuf;

use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use url::Url;

use super::retention::RetentionPolicy;

/// A destination that can't be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    /// It is neither a directory nor a bucket.
    #[error(
        "backups go to an absolute path such as /mnt/backups, or to a bucket such as s3:https://s3.example.org/backups"
    )]
    Location,
    /// The secret lacks this variable.
    #[error("the secret of the backups needs a line `{0}=...`")]
    Missing(&'static str),
    /// This line of the secret, counted from 1, is not understood.
    #[error(
        "line {0} of the secret of the backups is not understood; it takes RESTIC_PASSWORD, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_DEFAULT_REGION, each as NAME=VALUE without quotes"
    )]
    Line(usize),
}

/// The place that has one repository for each volume, in restic's notation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Location {
    /// A directory of the host that has the volume.
    Directory(PathBuf),
    /// A bucket.
    S3 {
        /// The URL of the server: `https://host[:port]`.
        endpoint: String,
        /// The name of the bucket.
        bucket: String,
        /// Empty, or a path that ends with a slash.
        prefix: String,
    },
}

impl Location {
    /// Reads `/path` or `s3:[https://]host/bucket[/path]`.
    pub fn parse(text: &str) -> Result<Location, BackupError> {
        if text.starts_with('/') {
            return Ok(Location::Directory(text.into()));
        }
        text.strip_prefix("s3:")
            .and_then(Location::bucket)
            .ok_or(BackupError::Location)
    }

    fn bucket(address: &str) -> Option<Location> {
        let scheme = if address.contains("://") {
            ""
        } else {
            "https://"
        };
        // A percent sign is part of a name here.
        let address = format!("{scheme}{}", address.replace('%', "%25"));
        // `Url` skips further slashes, and would take the bucket of `s3://bucket/path` for a host.
        if address.contains(":///") || address.contains(['@', '?', '#', ' ', '\\']) {
            return None;
        }

        let url = Url::parse(&address).ok()?;
        let path = percent_decode_str(url.path()).decode_utf8().ok()?;
        let parts: Vec<&str> = path.trim_end_matches('/').split('/').skip(1).collect();
        match (url.scheme(), parts.as_slice()) {
            ("http" | "https", [bucket, prefix @ ..]) if !parts.contains(&"") => {
                Some(Location::S3 {
                    endpoint: url.origin().ascii_serialization(),
                    bucket: (*bucket).to_owned(),
                    prefix: prefix.iter().map(|part| format!("{part}/")).collect(),
                })
            }
            _ => None,
        }
    }
}

/// The content of the secret of backups.
#[derive(Default)]
pub struct Keys {
    /// The password of the repositories.
    pub password: String,
    /// The access key ID for S3.
    pub access_key_id: String,
    /// The secret access key for S3.
    pub secret_access_key: String,
    /// The region for S3; `us-east-1` by default.
    pub region: String,
}

impl Keys {
    /// Returns a digest by which a password or an S3 key can be recognised without being stored.
    pub fn digest(key: &str) -> String {
        blake3::hash(key.as_bytes()).to_hex()[..32].to_owned()
    }

    /// Reads the variables that restic takes from its environment, one on each line. Quotes are
    /// refused, because it would be unclear whether they belong to the password.
    pub fn parse(text: &str, location: &Location) -> Result<Keys, BackupError> {
        let mut keys = Keys {
            region: "us-east-1".to_owned(),
            ..Keys::default()
        };
        let lines = text.lines().map(str::trim).zip(1..);
        for (line, number) in lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#')) {
            let (name, value) = line.split_once('=').unwrap_or_default();
            value.clone_into(match name {
                _ if value.starts_with(['"', '\'', ' ']) => return Err(BackupError::Line(number)),
                "RESTIC_PASSWORD" => &mut keys.password,
                "AWS_ACCESS_KEY_ID" => &mut keys.access_key_id,
                "AWS_SECRET_ACCESS_KEY" => &mut keys.secret_access_key,
                "AWS_DEFAULT_REGION" => &mut keys.region,
                _ => return Err(BackupError::Line(number)),
            });
        }
        Err(BackupError::Missing(match location {
            _ if keys.password.is_empty() => "RESTIC_PASSWORD",
            Location::S3 { .. } if keys.access_key_id.is_empty() => "AWS_ACCESS_KEY_ID",
            Location::S3 { .. } if keys.secret_access_key.is_empty() => "AWS_SECRET_ACCESS_KEY",
            _ => return Ok(keys),
        }))
    }
}

/// Where the backups of a volume go. It has no `Debug`, because it contains the password.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Destination {
    /// A [`Location`].
    pub to: String,
    /// The [`Keys`].
    pub secret: String,
    /// The rules for which backups stay after a new one.
    pub keep: RetentionPolicy,
}

impl Destination {
    /// Whether both lead to the same repositories.
    pub fn has_place_of(&self, other: &Destination) -> bool {
        self.repository("") == other.repository("")
    }

    /// Returns the repository of the volumes with this name, as `restic --repo` takes it.
    pub fn repository(&self, volume: &str) -> String {
        format!("{}/{volume}", self.to.trim_end_matches('/'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_are_directories_or_buckets() {
        let bucket = |endpoint: &str, prefix: &str| {
            Ok(Location::S3 {
                endpoint: endpoint.into(),
                bucket: "b".into(),
                prefix: prefix.into(),
            })
        };
        assert_eq!(Location::parse("s3:host/b/"), bucket("https://host", ""));
        assert_eq!(
            Location::parse("s3:http://host:1/b/x/y"),
            bucket("http://host:1", "x/y/")
        );
        assert_eq!(
            Location::parse("s3:host/b/ä%41"),
            bucket("https://host", "ä%41/")
        );
        for text in [
            "",
            "./here",
            "s3://bucket/path",
            "s3:https://host",
            "s3:ftp://host/b",
            "s3:a:b@host/b",
            "sftp:host:/x",
        ] {
            assert_eq!(Location::parse(text), Err(BackupError::Location), "{text}");
        }
    }

    #[test]
    fn a_secret_in_doubt_is_refused() {
        let password =
            |text, to| Keys::parse(text, &Location::parse(to).unwrap()).map(|keys| keys.password);
        assert_eq!(
            password("# ours\r\nRESTIC_PASSWORD=a=b#\r\n", "/x"),
            Ok("a=b#".into())
        );
        assert_eq!(
            password("RESTIC_PASSWORD=", "/x"),
            Err(BackupError::Missing("RESTIC_PASSWORD"))
        );
        assert_eq!(
            password("\nRESTIC_PASSWORD='a'", "/x"),
            Err(BackupError::Line(2))
        );
        assert_eq!(password("word", "/x"), Err(BackupError::Line(1)));
        assert_eq!(
            password("RESTIC_PASSWORD=a", "s3:h/b"),
            Err(BackupError::Missing("AWS_ACCESS_KEY_ID"))
        );
    }
}
