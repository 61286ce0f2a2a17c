//! Backups of volumes: where they go, when they are due, and the jobs of the process that makes
//! them. One host and a cluster follow the same rules.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::duration::rough;
use crate::schedule::Schedule;

/// The file beside the `_data` of a volume that has the keys of its repository. No backup has it.
pub const SCHEDULE_FILE: &str = "backup.json";

/// In place of a time, it asks for the newest backup.
pub const LATEST: i64 = i64::MAX;

const MINUTE_MS: i64 = 60_000;

/// The pause before a backup that has failed is tried again.
const RETRY_MS: i64 = 15 * MINUTE_MS;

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
        /// `https://host[:port]`.
        endpoint: String,
        /// Its name.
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
        let url = text
            .strip_prefix("s3:")
            .filter(|url| !url.contains(['@', '?', '#', ' ']));
        let url = url.ok_or(BackupError::Location)?;
        let (scheme, rest) = url.split_once("://").unwrap_or(("https", url));
        let parts: Vec<&str> = rest.trim_end_matches('/').split('/').collect();
        match (scheme, parts.as_slice()) {
            ("http" | "https", [host, bucket, path @ ..]) if !parts.contains(&"") => {
                Ok(Location::S3 {
                    endpoint: format!("{scheme}://{host}"),
                    bucket: (*bucket).to_owned(),
                    prefix: path.iter().map(|part| format!("{part}/")).collect(),
                })
            }
            _ => Err(BackupError::Location),
        }
    }
}

/// The content of the secret of backups.
#[derive(Default)]
pub struct Keys {
    /// The password of the repositories.
    pub password: String,
    /// For S3.
    pub access_key_id: String,
    /// For S3.
    pub secret_access_key: String,
    /// For S3; `us-east-1` by default.
    pub region: String,
}

impl Keys {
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

/// How many backups are kept, as by `restic forget`. If all numbers are 0, all backups are.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keep {
    /// The newest ones.
    pub last: u32,
    /// The last one of each hour.
    pub hourly: u32,
    /// The last one of each day, in UTC.
    pub daily: u32,
    /// The last one of each week.
    pub weekly: u32,
    /// The last one of each month.
    pub monthly: u32,
    /// The last one of each year.
    pub yearly: u32,
}

/// Where the backups of a volume go. It has no `Debug`, because it contains the password.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Destination {
    /// A [`Location`].
    pub to: String,
    /// The [`Keys`].
    pub secret: String,
    /// Which backups stay after a new one.
    pub keep: Keep,
}

/// Work on the repository of one volume.
#[derive(Serialize, Deserialize)]
pub struct Job {
    /// Where the repository is.
    pub destination: Destination,
    /// The name of the volume, and of its repository.
    pub volume: String,
    /// What to do.
    pub action: Action,
}

impl Job {
    /// The repository, as `restic --repo` takes it.
    pub fn repository(&self) -> String {
        format!(
            "{}/{}",
            self.destination.to.trim_end_matches('/'),
            self.volume
        )
    }
}

/// What a [`Job`] does.
#[derive(Serialize, Deserialize)]
pub enum Action {
    /// Makes a backup, and deletes old ones. Creates the repository if it is missing.
    Save {
        /// A directory that doesn't change, with the volume's files in `_data`.
        source: PathBuf,
        /// For [`Backup::volume_id`].
        volume_id: String,
        /// For [`Backup::taken_ms`].
        taken_ms: i64,
    },
    /// Lists the backups.
    List,
    /// Restores a backup.
    Restore {
        /// Its ID.
        id: String,
        /// An empty directory.
        target: PathBuf,
    },
}

/// One backup: a snapshot, in restic's words.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backup {
    /// 64 hexadecimal digits.
    pub id: String,
    /// The instant that it shows: milliseconds since 1970 (UTC).
    pub taken_ms: i64,
    /// Tells apart volumes that have had the same name.
    pub volume_id: String,
    /// The host that has made it.
    pub host: String,
    /// The length of its files.
    pub bytes: u64,
    /// What it has added to the repository.
    pub added_bytes: u64,
}

/// How the backups of a volume have gone. Times are milliseconds since 1970 (UTC), 0 for never.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// Since when backups go to the current destination.
    pub since_ms: i64,
    /// The instant that the last good backup shows.
    pub good_ms: i64,
    /// When the last attempt has ended.
    pub tried_ms: i64,
    /// Why that has failed; empty if it hasn't.
    pub error: String,
}

impl History {
    /// When the next backup should begin. One that was missed is made up for.
    pub fn due_ms(&self, schedule: &Schedule) -> Option<i64> {
        let regular = schedule.next_after(self.since_ms.max(self.tried_ms));
        let retry = (!self.error.is_empty()).then_some(self.tried_ms + RETRY_MS);
        regular.into_iter().chain(retry).min()
    }

    /// Why a person is needed, as the rest of a sentence about the volume. A backup may take a
    /// quarter of its interval, but at least 5 minutes and at most 6 hours.
    pub fn problem(&self, schedule: &Schedule, now_ms: i64) -> Option<String> {
        let last = match self.good_ms {
            0 => "it has no good one yet".to_owned(),
            good_ms => format!("the last good one is {} old", rough(now_ms - good_ms)),
        };
        if !self.error.is_empty() {
            return Some(format!("its backup has failed, and {last}: {}", self.error));
        }
        let due_ms = self.due_ms(schedule)?;
        let interval_ms = schedule.next_after(due_ms)? - due_ms;
        let is_late = now_ms > due_ms + (interval_ms / 4).clamp(5 * MINUTE_MS, 360 * MINUTE_MS);
        is_late.then(|| format!("its backup is late, and {last}"))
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

    #[test]
    fn missed_and_failed_backups_are_due_and_are_problems() {
        const HOUR: i64 = 60 * MINUTE_MS;
        let nightly = Schedule::parse("0 3 * * *").unwrap();
        let mut history = History {
            since_ms: HOUR,
            good_ms: 3 * HOUR,
            tried_ms: 4 * HOUR,
            error: String::new(),
        };
        assert_eq!(history.due_ms(&nightly), Some(27 * HOUR));
        assert_eq!(history.problem(&nightly, 33 * HOUR), None);
        assert_eq!(
            history.problem(&nightly, 34 * HOUR).unwrap(),
            "its backup is late, and the last good one is 31h old"
        );
        history.error = "no room".into();
        assert_eq!(history.due_ms(&nightly), Some(4 * HOUR + RETRY_MS));
        assert!(
            history
                .problem(&nightly, 4 * HOUR)
                .unwrap()
                .ends_with("60m old: no room")
        );
    }
}
