//! What the drills say against a backup.

use super::record::Backup;

/// Returns why the data of a backup may be bad, with the command that restores a better one to
/// `volume`. `backups` are all those of its repository, oldest first.
///
/// Damage stays in a volume. So a backup that has had no drill is in doubt too, if the last drill
/// before it has failed.
pub fn doubt(backup: &Backup, backups: &[Backup], volume: &str) -> Option<String> {
    let earlier = || {
        let of_owner = backups
            .iter()
            .filter(|other| other.owner_id == backup.owner_id);
        of_owner.filter(|other| other.order() <= backup.order())
    };
    let drilled = earlier().rfind(|other| other.passed_drill.is_some())?;
    if drilled.passed_drill == Some(true) {
        return None;
    }

    let id = backup.short_id();
    let why = if drilled.id == backup.id {
        format!("backup {id} has failed its drill")
    } else {
        format!(
            "backup {id} has had no drill, and {} before it has failed one",
            drilled.short_id()
        )
    };
    Some(
        match earlier().rfind(|other| other.passed_drill == Some(true)) {
            Some(good) => format!(
                "{why}; `minictl volume restore --backup {} {volume}` restores the last that has passed, from {:.0}",
                good.short_id(),
                good.taken_at
            ),
            None => format!(
                "{why}, and none before it has passed one; see `minictl volume backups {volume}`"
            ),
        },
    )
}

/// Returns the warning for the restore of a backup that has had no drill.
pub fn undrilled(backup: &Backup) -> Option<String> {
    let id = backup.short_id();
    let warning = || format!("backup {id} has had no drill, so check the restored data yourself");
    backup.passed_drill.is_none().then(warning)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_drill_casts_doubt_until_one_passes() {
        let results = [None, Some(true), None, Some(false), None, Some(true), None];
        let backups: Vec<Backup> = (1..)
            .zip(results)
            .map(|(number, passed_drill)| Backup {
                id: format!("b{number}"),
                number,
                passed_drill,
                ..Backup::default()
            })
            .collect();

        let doubts: Vec<_> = backups
            .iter()
            .map(|backup| doubt(backup, &backups, "db"))
            .collect();
        let is_doubted: Vec<bool> = doubts.iter().map(Option::is_some).collect();
        assert_eq!(is_doubted, [false, false, false, true, true, false, false]);
        for doubt in doubts.iter().flatten() {
            assert!(doubt.contains("--backup b2 db"), "{doubt}");
        }
    }
}
