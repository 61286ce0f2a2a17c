//! A repository has one writer, and a restore prefers the backups of its own volume.

use serde::{Deserialize, Serialize};

use super::history::History;
use super::record::{Backup, Cause, Failure, SafetyOverride};
use spec::Timestamp;

/// The value that, in place of a time, asks for the newest backup.
pub const LATEST: Timestamp = Timestamp::MAX;

/// Makes an [ID for the writer of backups](Backup::owner_id) from other IDs. It has only
/// hexadecimal digits, by which repositories tell it from temporary files.
pub fn owner_id(parts: &[&str]) -> String {
    let bytes = parts.iter().flat_map(|part| part.bytes());
    bytes.map(|byte| format!("{byte:02x}")).collect()
}

/// Decides whether a volume may add a backup to a repository. `writer` is the ID of the volume that
/// has been writing there.
///
/// # Errors
/// The repository belongs to another volume, or has lost all backups of this one.
pub fn permit(
    backups: &[Backup],
    writer: Option<&str>,
    owner_id: &str,
    history: &History,
    safety_override: Option<SafetyOverride>,
) -> Result<(), Failure> {
    if safety_override == Some(SafetyOverride::TakeOver) {
        return Ok(());
    }
    if let Some(writer) = writer.filter(|writer| *writer != owner_id) {
        let last = backups.iter().rfind(|backup| backup.owner_id == writer);
        let place = last.map_or(String::new(), |last| format!(", last on {}", last.host));
        let message = format!("it has another writer{place}");
        return Err(Failure::new(Cause::Foreign, message));
    }
    if safety_override == Some(SafetyOverride::StartOver) {
        return Ok(());
    }
    history.require_backups(backups, owner_id)
}

/// Names one of the backups of a repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupSelector {
    /// The one that was made last.
    Latest,
    /// The last one of the repository's writer. A restored cluster may not know that another volume
    /// has taken the place of the one in its state.
    OfWriter,
    /// The last one until this time.
    Until(Timestamp),
    /// The one that shows exactly this instant, because it was made together with another one.
    Instant(Timestamp),
    /// The one whose ID begins like this.
    Id(String),
}

impl BackupSelector {
    /// Reads the two fields of a request: an ID, which may be empty, and a time or [`LATEST`].
    pub fn new(id: &str, until: Timestamp) -> BackupSelector {
        match until {
            _ if !id.is_empty() => BackupSelector::Id(id.to_owned()),
            LATEST => BackupSelector::Latest,
            _ => BackupSelector::Until(until),
        }
    }
}

/// Finds a backup among all those of a repository, which are sorted oldest first.
///
/// A time only means the backups of this volume. For a volume that has never had any, as in a new
/// cluster, it means those of the repository's `writer`.
///
/// # Errors
/// There is no such backup, or an ID is ambiguous.
pub fn choose<'a>(
    backups: &'a [Backup],
    wanted: &BackupSelector,
    writer: Option<&str>,
    owner_id: &str,
    history: &History,
) -> Result<&'a Backup, Failure> {
    let missing = |message: &str| Failure::new(Cause::Other, message);
    if let BackupSelector::Id(id) = wanted {
        let mut matching = backups.iter().filter(|backup| backup.id.starts_with(id));
        return match (matching.next(), matching.next()) {
            (Some(backup), None) => Ok(backup),
            (Some(_), Some(_)) => Err(missing(&format!("several backups begin with {id}"))),
            (None, _) => Err(missing(&format!("there is no backup {id}"))),
        };
    }
    let mut of_writer = backups
        .iter()
        .filter(|backup| Some(&*backup.owner_id) == writer);
    if let (BackupSelector::OfWriter, Some(last)) = (wanted, of_writer.next_back()) {
        return Ok(last);
    }
    history.require_backups(backups, owner_id)?;
    let has_own = backups.iter().any(|backup| backup.owner_id == owner_id);
    let owner = if has_own { Some(owner_id) } else { writer };
    let mut own = backups
        .iter()
        .filter(|backup| Some(&*backup.owner_id) == owner);
    match *wanted {
        _ if backups.is_empty() => Err(missing("it has no backups")),
        BackupSelector::Instant(time) => {
            let found = backups.iter().rfind(|backup| backup.taken_at == time);
            own.rfind(|backup| backup.taken_at == time).or(found).ok_or_else(|| missing(
                "it has no backup from the same instant as the other volumes of its service; choose another time, or restore each with --only",
            ))
        }
                BackupSelector::Until(time) => last_until(time, own).ok_or_else(|| {
            missing(&match last_until(time, backups.iter()) {
                Some(other) => format!(
                    "all of its own backups are newer; backup {id} is old enough, but was made by an earlier volume on {}; to restore that, use `--backup {id}` instead of --at",
                    other.host,
                    id = other.short_id()
                ),
                None => "all of its backups are newer".to_owned(),
            })
        }),
        _ => own
            .next_back()
            .ok_or_else(|| missing("its writer has made no backup yet; choose one by its ID")),
    }
}

fn last_until<'a>(
    time: Timestamp,
    backups: impl Iterator<Item = &'a Backup>,
) -> Option<&'a Backup> {
    backups
        .filter(|backup| backup.taken_at <= time)
        .max_by_key(|backup| backup.taken_at)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn backups() -> Vec<Backup> {
        let rows = [
            ("a1", "ours", 10),
            ("a2", "ours", 999),
            ("a3", "ours", 30),
            ("b1", "theirs", 30),
        ];
        let backup = |(id, owner_id, seconds): (&str, &str, i64)| Backup {
            id: id.to_owned(),
            owner_id: owner_id.to_owned(),
            taken_at: Timestamp::from_secs(seconds),
            ..Backup::default()
        };
        rows.map(backup).into()
    }

    fn after_a_backup() -> History {
        History {
            last_good: Some(Timestamp::from_millis(1)),
            ..History::default()
        }
    }

    #[test]
    fn a_backup_from_before_a_take_over_is_offered() {
        let mut all = backups();
        all[0].owner_id = "earlier".to_owned();
        let wanted = BackupSelector::Until(all[0].taken_at);

        let refusal = choose(&all, &wanted, Some("ours"), "ours", &after_a_backup()).unwrap_err();
        assert!(
            refusal.message.contains(&format!("--backup {}", all[0].id)),
            "{refusal}"
        );
    }

    #[test]
    fn a_time_never_means_the_data_of_another_volume() {
        let all = backups();
        let chosen = |wanted, owner_id, history: &History| {
            let found = choose(&all, &wanted, Some("theirs"), owner_id, history);
            found.ok().map(|backup| backup.id.as_str())
        };
        let new = History::default();
        let old = after_a_backup();
        // The second backup was made while the clock was ahead.
        assert_eq!(chosen(BackupSelector::Latest, "ours", &old), Some("a3"));
        assert_eq!(
            chosen(
                BackupSelector::Until(Timestamp::from_secs(30)),
                "ours",
                &old
            ),
            Some("a3")
        );
        assert_eq!(
            chosen(BackupSelector::Until(Timestamp::from_secs(9)), "ours", &old),
            None
        );
        assert_eq!(
            chosen(
                BackupSelector::Instant(Timestamp::from_secs(30)),
                "ours",
                &old
            ),
            Some("a3")
        );
        assert_eq!(
            chosen(BackupSelector::Id("b".into()), "ours", &old),
            Some("b1")
        );
        assert_eq!(chosen(BackupSelector::Id("a".into()), "ours", &old), None);
        assert_eq!(chosen(BackupSelector::Latest, "third", &new), Some("b1"));
        assert_eq!(chosen(BackupSelector::Latest, "third", &old), None);
    }

    #[test]
    fn only_a_person_takes_a_repository_over_or_starts_it_again() {
        let refusal = |backups: &[Backup], writer, safety_override| {
            let permitted = permit(backups, writer, "ours", &after_a_backup(), safety_override);
            permitted.err().map(|failure| failure.cause)
        };
        let all = backups();
        assert_eq!(refusal(&all, Some("ours"), None), None);
        for safety_override in [
            None,
            Some(SafetyOverride::StartOver),
            Some(SafetyOverride::AcceptSize),
        ] {
            assert_eq!(
                refusal(&all, Some("theirs"), safety_override),
                Some(Cause::Foreign)
            );
        }
        assert_eq!(
            refusal(&all, Some("theirs"), Some(SafetyOverride::TakeOver)),
            None
        );
        assert_eq!(refusal(&[], None, None), Some(Cause::Lost));
        assert_eq!(refusal(&[], None, Some(SafetyOverride::StartOver)), None);
    }
}
