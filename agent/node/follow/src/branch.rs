//! One check of a followed branch.

use std::cell::Cell;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use model::following::{DeployAttempt, Follower, FollowerSpec};
use orchestrator::following::{Step, next_step, note_check};

use crate::error::Error;
use crate::git::{Remote, Trust};
use crate::now;
use crate::output::{Ended, one_line};
use crate::store::Store;
use crate::workspace::Workspace;

/// A deployment that has printed nothing for so many intervals may be stuck.
const SILENT_INTERVALS: u32 = 4;
const LONGEST_SILENCE: Duration = Duration::from_mins(2);

/// A commit that is checked out, and is to be deployed.
pub struct Commit<'a> {
    /// Its whole ID.
    pub id: &'a str,
    /// The settings of its follower.
    pub spec: &'a FollowerSpec,
    /// The directory with its files, without symbolic links.
    pub tree: PathBuf,
    /// The file with the follower's private key, if it has one.
    pub key_file: Option<PathBuf>,
    remote: &'a Remote,
    /// When the branch was read last.
    checked_at: Cell<Instant>,
}

impl Commit<'_> {
    /// Whether its deployment, which has printed nothing for this time, should end because the
    /// branch has a newer commit. That may be the fix for a task that no node can run.
    pub fn gives_way(&self, silence: Duration) -> bool {
        let interval = self.spec.interval();
        let tolerated = interval
            .saturating_mul(SILENT_INTERVALS)
            .min(LONGEST_SILENCE);
        if silence < tolerated || self.checked_at.get().elapsed() < interval.min(LONGEST_SILENCE) {
            return false;
        }

        self.checked_at.set(Instant::now());
        self.remote.head().is_ok_and(|newest| newest != self.id)
    }
}

/// Deploys a commit. `None` means that it was interrupted, so that the next check repeats it.
pub type Deploy<'a> = &'a dyn Fn(&Commit<'_>) -> Result<Option<Ended>, Error>;

/// Asks for the newest commit of an application's branch, and deploys it unless that was tried
/// before. The result is in the store afterwards, also if the repository can't be read.
///
/// # Errors
/// The result can't be stored, or the deployment can't be started.
pub fn check(
    store: &Store,
    name: &str,
    workspace: &Workspace,
    deploy: Deploy<'_>,
) -> Result<(), Error> {
    let _lock = workspace.begin_check()?;
    let follower = store.follower(name)?;
    if follower.paused {
        return Ok(());
    }

    let remote = Remote::open(&follower, &workspace.home()?, Trust::None)?;
    let check = Check {
        store,
        name,
        follower: &follower,
        remote: &remote,
    };
    let unreadable = match check.fetch(workspace) {
        Ok((Step::Skip, _)) => None,
        Ok((Step::GiveUp(attempt), _)) => {
            check.record(attempt)?;
            None
        }
        Ok((Step::Start(attempt), tree)) => {
            check.deploy(attempt, tree, deploy)?;
            None
        }
        Err(error) => Some(one_line(&sys::error::chain(&error))),
    };
    check.finish(unreadable.as_deref())
}

struct Check<'a> {
    store: &'a Store,
    name: &'a str,
    /// As it was at the beginning. Commands may change the stored one meanwhile.
    follower: &'a Follower,
    remote: &'a Remote,
}

impl Check<'_> {
    /// Decides what becomes of the newest commit, and checks it out if it is to be deployed. Also
    /// returns the directory for its files.
    fn fetch(&self, workspace: &Workspace) -> Result<(Step, PathBuf), Error> {
        let commit = self.remote.head()?;
        let last = self.follower.attempt.as_ref();
        let step = next_step(last.filter(|_| !self.follower.forced), &commit, now());

        let checkout = workspace.prepare_checkout()?;
        let Step::Start(attempt) = step else {
            return Ok((step, checkout.tree));
        };

        let step = match self.remote.check_out(&commit, &checkout) {
            Ok(()) => Step::Start(attempt),
            // Otherwise it would be fetched again at each check.
            Err(error @ (Error::TooLarge(_) | Error::InvalidCommit(_))) => {
                Step::GiveUp(DeployAttempt {
                    ended_at: Some(now()),
                    error: Some(error.to_string()),
                    log: format!("{error}\n"),
                    ..attempt
                })
            }
            Err(error) => return Err(error),
        };
        Ok((step, checkout.tree))
    }

    fn deploy(
        &self,
        attempt: DeployAttempt,
        tree: PathBuf,
        deploy: Deploy<'_>,
    ) -> Result<(), Error> {
        let may_start = self.store.update_follower(self.name, |stored| {
            let may_start = !stored.paused && stored.spec == self.follower.spec;
            if may_start {
                stored.attempt = Some(attempt.clone());
                stored.outage = None;
                stored.forced &= stored.requested != self.follower.requested;
            }
            may_start
        })?;
        if !may_start {
            return Ok(());
        }

        let commit = Commit {
            id: &attempt.version,
            spec: &self.follower.spec,
            tree,
            key_file: (!self.follower.private_key.is_empty()).then(|| self.remote.key_file()),
            remote: self.remote,
            checked_at: Cell::new(Instant::now()),
        };
        let Some(Ended { error, log }) = deploy(&commit)? else {
            return Ok(());
        };
        self.record(DeployAttempt {
            ended_at: Some(now()),
            error,
            log,
            ..attempt
        })
    }

    fn record(&self, attempt: DeployAttempt) -> Result<(), Error> {
        self.store.update_follower(self.name, |stored| {
            stored.attempt = Some(attempt.clone());
            stored.forced &= stored.requested != self.follower.requested;
        })
    }

    /// Records the end of the check. `unreadable` says why the repository can't be read.
    fn finish(&self, unreadable: Option<&str>) -> Result<(), Error> {
        let known_hosts = self.remote.known_hosts()?;
        self.store.update_follower(self.name, |stored| {
            if stored.known_hosts == self.follower.known_hosts {
                stored.known_hosts.clone_from(&known_hosts);
            }

            note_check(&mut stored.outage, unreadable, now());
            // Somebody is waiting for today's reason.
            if let (Some(outage), Some(error)) = (&mut stored.outage, unreadable)
                && stored.answered < self.follower.requested
            {
                error.clone_into(&mut outage.error);
            }
            stored.answered = stored.answered.max(self.follower.requested);
        })
    }
}
