//! Prints the backups of a repository.

use console::instant::{age, time};
use console::warn;
use safeguards::backup::Backup;
use serde_json::{Value, json};
use spec::units::decimal;

use crate::failure::{Failure, print};
use crate::output::format::{Columns, listing};

const COLUMNS: Columns = Columns {
    all: &[
        ("ID", "ID"),
        ("Time", "TIME"),
        ("Age", "AGE"),
        ("Size", "SIZE"),
        ("Uploaded", "UPLOADED"),
        ("Host", "HOST"),
        ("Deployment", "DEPLOYMENT"),
        ("Of", "BACKUP OF"),
        ("Drill", "DRILL"),
    ],
    shown: &["Time", "Age", "Size", "Uploaded", "ID", "Of"],
};

const WITH_DEPLOYMENTS: Columns = Columns {
    shown: &["Time", "Age", "Size", "Uploaded", "ID", "Deployment", "Of"],
    ..COLUMNS
};

/// The backups of a repository, as a volume or a cluster sees them.
pub(crate) struct Listed {
    /// Oldest first.
    pub(crate) backups: Vec<Backup>,
    pub(crate) warnings: Vec<String>,
    /// The ID under which it writes its own.
    pub(crate) owner_id: String,
    pub(crate) last_verified: Option<String>,
}

impl Listed {
    /// `noun` says what they are the backups of: `volume` or `cluster`.
    pub(crate) fn print(&self, noun: &str, format: Option<&str>) -> Result<(), Failure> {
        for warning in &self.warnings {
            warn(warning);
        }
        let rows: Vec<Value> = self
            .backups
            .iter()
            .map(|backup| self.row(backup, noun))
            .collect();
        let columns = if self
            .backups
            .iter()
            .any(|backup| backup.provenance.is_some())
        {
            &WITH_DEPLOYMENTS
        } else {
            &COLUMNS
        };
        print(&listing(&rows, columns, format)?)?;
        match &self.last_verified {
            Some(text) if format.is_none() => print(&format!("\nLast verified: {text}\n")),
            _ => Ok(()),
        }
    }

    fn row(&self, backup: &Backup, noun: &str) -> Value {
        let mut owner = if backup.owner_id == self.owner_id {
            format!("this {noun}")
        } else {
            format!("another {noun}, on {}", backup.host)
        };
        if backup.is_incomplete {
            owner += " (incomplete)";
        }
        let drill = backup
            .passed_drill
            .map(|has_passed| if has_passed { "passed" } else { "failed" });
        if let Some(drill) = drill {
            owner += &format!(" (drill {drill})");
        }
        json!({
            "Drill": drill.unwrap_or("-"),
            "ID": backup.short_id(),
            "Time": time(backup.taken_at),
            "Age": age(backup.taken_at),
            "Size": decimal(backup.bytes),
            "Uploaded": decimal(backup.added_bytes),
            "Host": backup.host,
            "Deployment": backup.provenance.as_ref().map_or("-".to_owned(), ToString::to_string),
            "Of": owner,
        })
    }
}
