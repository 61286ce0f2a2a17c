//! The rules for backups.
//!
//! | question | file |
//! |---|---|
//! | Where do they go? | `destination` |
//! | Which mounts are in a backup, and which are left out? | `coverage` |
//! | What is due, and what needs a person? | `history` |
//! | What do the drills say against a backup? | `doubt` |
//! | Which backups expire? | `retention` |
//! | Who may write to a repository, and which backup is restored? | `ownership` |
//! | What does the process that works on a repository get and answer? | `job` |

mod coverage;
mod destination;
mod doubt;
mod history;
mod job;
mod ownership;
mod record;
mod retention;
mod subject;

pub use coverage::{Content, Nested, UncoveredMounts, WrittenMount, left_out, nested};
pub use destination::{BackupError, Destination, Keys, Location};
pub use doubt::{doubt, undrilled};
pub use history::{Attempt, BackupJob, BackupProblem, Drill, History, PARTS, Plan, Verification};
pub use job::{Action, Directory, Repository, RepositoryRequest, Restore, SaveRequest};
pub use ownership::{BackupSelector, LATEST, choose, owner_id, permit};
pub use record::{Backup, Cause, Failure, Outcome, Report, SafetyOverride};
pub use retention::{RetentionPolicy, expired, shrunk_from};
pub use subject::BackupSubject;
