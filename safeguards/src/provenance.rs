//! The record of what was done to the files of a volume. Every snapshot, replica and backup has the
//! record of its instant, so the record goes back together with the files, whatever the clocks say.

use std::fmt;

use serde::{Deserialize, Serialize};

use spec::Timestamp;

/// How many jobs a record remembers, besides the current ones.
const EARLIER_JOBS: usize = 20;

/// The deployment that some files belong to, and the jobs that have prepared them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provenance {
    /// The owner of the deployment, such as `stack shop`.
    pub application: String,
    /// The number of the last deployment that had ended.
    pub deployment: u64,
    /// When that deployment was made.
    pub deployed_at: Timestamp,
    /// The [IDs](job_id) of the completed jobs that services wait for, oldest first.
    pub jobs: Vec<String>,
}

impl Provenance {
    /// Adds the jobs of the record that this one replaces.
    #[must_use]
    pub fn after(mut self, earlier_jobs: &[String]) -> Provenance {
        let mut earlier = earlier_jobs.to_vec();
        earlier.retain(|job| !self.jobs.contains(job));
        earlier.drain(..earlier.len().saturating_sub(EARLIER_JOBS));
        self.jobs.splice(0..0, earlier);
        self
    }
}

impl fmt::Display for Provenance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.deployment, self.application)
    }
}

/// Identifies one version of a job by its name and its encoded settings.
pub fn job_id(name: &str, settings: &[u8]) -> String {
    format!("{name}@{}", &blake3::hash(settings).to_hex()[..16])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_keeps_its_newest_jobs_once() {
        let earlier: Vec<String> = (0..30).map(|number| number.to_string()).collect();
        let current = Provenance {
            jobs: vec!["29".to_owned()],
            ..Provenance::default()
        };

        let record = current.clone().after(&earlier);
        assert_eq!(record.jobs, earlier[9..]);
        assert_eq!(current.after(&record.jobs), record);
    }
}
