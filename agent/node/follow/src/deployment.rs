//! Brings one application to the commit that is due for it.

use std::cell::RefCell;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use model::Build;
use model::following::{DeployAttempt, Follower, Head, Inputs, Repository, TAGS};
use orchestrator::following::{
    Progress, Work, begin_attempt, due_work, gives_way, inputs_to_skip, newest_match, note_attempt,
    plan_retry, skip_head,
};

use crate::commit_tree::CommitTree;
use crate::error::Error;
use crate::git::{Fetched, Remote, Trust};
use crate::now;
use crate::output::{Ended, Watcher};
use crate::store::Store;
use crate::workspace::{BuildTurn, Workspace};

/// A commit that is checked out, and is to be deployed.
pub struct Commit<'a> {
    /// Its whole ID, and its branch or tag. A commit that was chosen among tags may have neither.
    pub head: Head,
    /// Its follower, as that was before.
    pub follower: &'a Follower,
    /// Whether the operator has accepted its warnings about data.
    pub ignores_warnings: bool,
    /// The directory with its files, until it is [built](Self::note_built).
    pub tree: PathBuf,
    /// The file with the repository's private key, if it has one.
    pub key_file: Option<PathBuf>,
    files: CommitTree,
    turn: Mutex<Option<BuildTurn>>,
    inputs: Mutex<Option<Inputs>>,
}

impl Commit<'_> {
    /// Notes which of its files were read, removes them, and lets the next commit be built.
    ///
    /// # Errors
    /// [`Error::Submodule`] if the application would lack the files of one.
    pub fn note_built(&self, inputs: Inputs) -> Result<(), Error> {
        self.turn
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        if let Some(path) = self.files.submodule_among(&inputs) {
            return Err(Error::Submodule(path.to_owned()));
        }

        let sealed = self.files.seal(inputs, &self.head);
        *self.inputs.lock().unwrap_or_else(PoisonError::into_inner) = Some(sealed);
        Ok(())
    }

    fn is_building(&self) -> bool {
        let turn = self.turn.lock().unwrap_or_else(PoisonError::into_inner);
        turn.is_some()
    }
}

/// Deploys a commit. `None` means that it was interrupted, so that it is repeated.
pub type Deploy<'a> = &'a dyn Fn(&Commit<'_>, Watcher<'_>) -> Option<Ended>;

/// The work that is due for one application.
pub struct Deployment<'a> {
    /// Where the result is kept.
    pub store: &'a Store,
    /// The name of the application.
    pub name: &'a str,
    /// Its follower as it was at the beginning. Commands may change the stored one meanwhile.
    pub follower: &'a Follower,
    /// What is due, which is not [`Work::Remove`].
    pub work: &'a Work,
    /// The directories of its repository.
    pub workspace: &'a Workspace,
}

impl Deployment<'_> {
    /// Deploys the commit that is due, unless that changes nothing that the application reads.
    /// Returns the attempt if one has ended, which is in the store too, whatever has gone wrong.
    ///
    /// # Errors
    /// The result can't be stored.
    pub fn run(
        &self,
        repository: &Repository,
        deploy: Deploy<'_>,
    ) -> Result<Option<DeployAttempt>, Error> {
        let Some(head) = &self.follower.head else {
            return Ok(None);
        };

        let mut build = Build {
            stack: self.name.to_owned(),
            commit: self.wanted(head).to_owned(),
            actor: match self.work {
                Work::Ordered(order) => order.actor.clone(),
                Work::NewHead | Work::Again | Work::Remove => None,
            },
            ..Build::default()
        };
        match self.try_to_run(repository, head, &mut build, deploy) {
            // Without the managers, it counts as interrupted.
            Err(error @ Error::Cluster(_)) => Err(error),
            Err(error) => {
                let newest = self.newest_deployment()?.unwrap_or_default();
                let attempt = begin_attempt(
                    self.follower,
                    self.work,
                    self.wanted(head),
                    &newest.id,
                    now(),
                );
                let mut attempt =
                    self.finish(attempt, &build, Ended::failed(&sys::error::chain(&error)))?;
                plan_retry(&mut attempt, now());
                self.end(attempt, None).map(Some)
            }
            result => result,
        }
    }

    fn try_to_run(
        &self,
        repository: &Repository,
        head: &Head,
        build: &mut Build,
        deploy: Deploy<'_>,
    ) -> Result<Option<DeployAttempt>, Error> {
        let (home, _lock) = self.workspace.home(self.name)?;
        let remote = Remote::open(repository, &home, Trust::None)?;
        let clone = self.workspace.clone_path()?;
        let wanted = self.wanted(head);

        let clone_lock = self.workspace.lock_clone()?;
        let Fetched {
            id,
            subject,
            author,
        } = remote.fetch(wanted, head, &clone)?;
        build.commit.clone_from(&id);
        build.subject.clone_from(&subject);
        build.author = author;
        let files = remote.tree(&id, &clone)?;
        drop(clone_lock);

        let inputs = inputs_to_skip(self.follower);
        if *self.work == Work::NewHead && inputs.is_some_and(|inputs| files.has_same(inputs, head))
        {
            let skip = |stored: &mut Follower| skip_head(stored, head);
            return self.store.update_follower(self.name, skip).map(|()| None);
        }

        let newest = self.newest_deployment()?.unwrap_or_default();
        let mut attempt = DeployAttempt {
            subject,
            ..begin_attempt(self.follower, self.work, &id, &newest.id, now())
        };
        // The release of an interrupted attempt goes on, and one that has failed must not be
        // repeated.
        let is_own = newest.id != attempt.began_after && newest.spec.commit == format!("{id:.7}");
        if is_own && !newest.error.is_empty() {
            attempt = self.finish(attempt, build, Ended::failed(&newest.error))?;
        } else if let Some(error) = attempt.error.clone().filter(|_| attempt.ended_at.is_some()) {
            attempt = self.finish(attempt, build, Ended::failed(&error))?;
        }
        if attempt.ended_at.is_some() {
            return self.end(attempt, None).map(Some);
        }

        let turn = self.workspace.wait_for_turn(self.name)?;
        if !self.begin(&attempt)? {
            return Ok(None);
        }
        self.store.client().record_build(build.clone())?;

        let clone_lock = self.workspace.lock_clone()?;
        // The clone may have been replaced while this waited for its turn.
        remote.fetch(&id, head, &clone)?;
        remote.check_out(&id, &clone, &turn.tree)?;
        drop(clone_lock);

        let commit = Commit {
            head: Head {
                reference: self.reference_of(&id, head, &remote)?,
                commit: id,
            },
            follower: self.follower,
            ignores_warnings: matches!(self.work, Work::Ordered(order) if order.ignores_warnings),
            tree: turn.tree.clone(),
            key_file: (!repository.private_key.is_empty()).then(|| remote.key_file()),
            files,
            turn: Mutex::new(Some(turn)),
            inputs: Mutex::new(None),
        };
        self.deploy(attempt, build, commit, deploy)
    }

    /// Returns the ID of the commit that is due, or whatever the operator has named it by.
    fn wanted<'a>(&'a self, head: &'a Head) -> &'a str {
        let last = self.follower.attempt.as_ref();
        let named = match self.work {
            Work::Ordered(order) => order.commit.as_ref(),
            Work::Again => last.map(|last| &last.version),
            Work::NewHead | Work::Remove => None,
        };
        named.unwrap_or(&head.commit)
    }

    fn deploy(
        &self,
        attempt: DeployAttempt,
        build: &Build,
        commit: Commit<'_>,
        deploy: Deploy<'_>,
    ) -> Result<Option<DeployAttempt>, Error> {
        let began = Instant::now();
        let stored_log = RefCell::new(String::new());
        let should_end = |silence, log: &str| {
            if stored_log.replace(log.to_owned()) != log {
                // The build goes on without the managers, and its end stores the whole log.
                let _ = self.store.client().record_build(Build {
                    log: log.to_owned(),
                    ..build.clone()
                });
            }

            let build_time = commit.is_building().then(|| began.elapsed());
            let progress = Progress {
                silence,
                build_time,
            };
            let following = self.store.load();
            following.is_ok_and(|following| gives_way(&following, self.name, progress, now()))
        };
        let Some(result) = deploy(&commit, &should_end) else {
            return Ok(None);
        };

        let mut attempt = self.finish(attempt, build, result)?;
        let newest = self.newest_deployment()?.unwrap_or_default();
        if attempt.error.is_some() && newest.id == attempt.began_after {
            plan_retry(&mut attempt, now());
        } else {
            attempt.failures = 0;
        }

        let inputs = commit.inputs.into_inner();
        self.end(attempt, inputs.unwrap_or_else(PoisonError::into_inner))
            .map(Some)
    }

    /// Stores the result of a build, and returns its attempt with that result.
    fn finish(
        &self,
        attempt: DeployAttempt,
        build: &Build,
        Ended { error, log }: Ended,
    ) -> Result<DeployAttempt, Error> {
        let ended_at = Some(now());
        self.store.client().record_build(Build {
            ended_at,
            error: error.clone(),
            log,
            ..build.clone()
        })?;
        Ok(DeployAttempt {
            ended_at,
            error,
            ..attempt
        })
    }

    /// Any change of the application makes a new deployment.
    fn newest_deployment(&self) -> Result<Option<model::Deployment>, Error> {
        let view = self.store.client().find_stack(self.name)?;
        Ok(view.and_then(|view| view.deployments.into_iter().next()))
    }

    /// Returns the followed branch, or else the tag of the commit `id`; nothing if it has none.
    fn reference_of(&self, id: &str, head: &Head, remote: &Remote) -> Result<String, Error> {
        if id == head.commit || !head.reference.starts_with(TAGS) {
            return Ok(head.reference.clone());
        }

        let mut tags = remote.references()?;
        tags.retain(|_, commit| commit == id);
        let found = newest_match(&self.follower.spec.reference, &tags).map(|head| head.reference);
        let any = || tags.into_keys().find(|name| name.starts_with(TAGS));
        Ok(found.or_else(any).unwrap_or_default())
    }

    /// Stores that an attempt begins. Returns false if other work has become due meanwhile.
    fn begin(&self, attempt: &DeployAttempt) -> Result<bool, Error> {
        self.store.update_follower(self.name, |stored| {
            let is_current = stored.spec == self.follower.spec
                && stored.head == self.follower.head
                && stored.attempt == self.follower.attempt
                && due_work(stored, now()).as_ref() == Some(self.work);
            if is_current {
                self.record(stored, attempt, None);
            }
            is_current
        })
    }

    fn end(&self, attempt: DeployAttempt, inputs: Option<Inputs>) -> Result<DeployAttempt, Error> {
        let record = |stored: &mut Follower| self.record(stored, &attempt, inputs.clone());
        self.store.update_follower(self.name, record)?;
        Ok(attempt)
    }

    fn record(&self, stored: &mut Follower, attempt: &DeployAttempt, inputs: Option<Inputs>) {
        note_attempt(stored, self.work, attempt.clone(), inputs);
        stored.handled.clone_from(&self.follower.head);
        if stored.order == self.follower.order {
            stored.order = None;
        }
    }
}
