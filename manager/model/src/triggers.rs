//! The triggers of a job that no deployment starts.

/// The events that start a job of the section `jobs` in a compose file.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Triggers {
    /// Whether `compose run` may start it.
    #[prost(bool, tag = "1")]
    pub manual: bool,
    /// The times at which the managers start it.
    #[prost(message, repeated, tag = "2")]
    pub schedules: Vec<JobSchedule>,
}

/// One schedule of a job.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct JobSchedule {
    /// A [`spec::schedule::Schedule`], with its time zone.
    #[prost(string, tag = "1")]
    pub cron: String,
    /// Whether a run that is due waits for the one in progress. Otherwise it is skipped.
    #[prost(bool, tag = "2")]
    pub queues: bool,
    /// Whether the runs are skipped that were due while the cluster had no leader. Otherwise one
    /// run makes up for all of them.
    #[prost(bool, tag = "3")]
    pub skips_missed: bool,
}

/// A job with `manual: false` was to be run by hand. It has the name of the job.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("job {0} has `manual: false`, so only a schedule starts it; remove that to run it by hand")]
pub struct NotManual(pub String);

impl std::fmt::Display for JobSchedule {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.cron)?;
        if self.queues {
            f.write_str(" (queued)")?;
        }
        if self.skips_missed {
            f.write_str(" (missed runs are skipped)")?;
        }
        Ok(())
    }
}
