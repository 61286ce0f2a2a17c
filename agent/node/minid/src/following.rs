//! Starts the checks of followed repositories and tags, and the deployments that follow from them,
//! while this node leads its cluster.
//!
//! Each is a `minictl` of its own. It is killed when this node stops leading, and the next leader
//! starts it again.

use std::collections::BTreeMap;
use std::io;
use std::process::Stdio;
use std::time::{Duration, SystemTime};

use model::following::Following;
use orchestrator::author::author_of;
use orchestrator::following::{TaggedService, due_work, next_branch_check};
use spec::Timestamp;
use store::View;
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};
use tokio::time::sleep;

use crate::daemon::Daemon;
use crate::options::Options;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often the services are searched for a tag that is due.
const TAGS_INTERVAL: Duration = Duration::from_secs(5);
/// The pause after a check that could not even record its result.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(10);

/// Runs for as long as the daemon lives.
pub(crate) async fn check_while_leading(daemon: Daemon) {
    let mut repositories = BTreeMap::new();
    let mut branches = BTreeMap::new();
    let mut tags = Job::default();
    loop {
        sleep(POLL_INTERVAL).await;
        let manager = daemon.manager().ok();
        let Some(leader) = manager.filter(|manager| manager.status().leadership.is_self) else {
            repositories.clear();
            branches.clear();
            tags = Job::default();
            continue;
        };

        let view = leader.replica().view();
        if let Some(following) = view.following() {
            check_repositories(&mut repositories, following, daemon.options());
            deploy_branches(&mut branches, following, daemon.options());
        }
        check_tags(&mut tags, &view, daemon.options()).await;
    }
}

/// `jobs` has one for each repository, by its address.
fn check_repositories(jobs: &mut BTreeMap<String, Job>, following: &Following, options: &Options) {
    jobs.retain(|address, _| following.repositories.contains_key(address));

    let now = SystemTime::now().into();
    for follower in following.followers.values() {
        let address = &follower.spec.repository;
        let job = jobs.entry(address.clone()).or_default();
        let due = next_branch_check(follower, job.started_at, now);
        if job.is_free(now) && due.is_some_and(|due| due <= now) {
            let mut command = minictl(options);
            job.start(
                command.args(["check-repository", "--", address]).spawn(),
                now,
            );
        }
    }
}

/// `jobs` has one for each follower, by its name.
fn deploy_branches(jobs: &mut BTreeMap<String, Job>, following: &Following, options: &Options) {
    jobs.retain(|name, _| following.followers.contains_key(name));

    let now = SystemTime::now().into();
    for (name, follower) in &following.followers {
        let job = jobs.entry(name.clone()).or_default();
        if job.is_free(now) && due_work(follower, now).is_some() {
            let mut command = minictl(options);
            job.start(command.args(["deploy-branch", "--", name]).spawn(), now);
        }
    }
}

async fn check_tags(job: &mut Job, view: &View, options: &Options) {
    let now = SystemTime::now().into();
    let is_recent = |last: Timestamp| last.is_within(TAGS_INTERVAL, now);
    if !job.is_free(now) || job.started_at.is_some_and(is_recent) {
        return;
    }
    job.started_at = Some(now);

    // The check gets the names of the services that are due, each with its registry login.
    let mut due = BTreeMap::new();
    for service in view.services().iter() {
        // Its registry is not asked any more either, with the login that the author has left.
        if author_of(view, &service.spec, now).is_err() {
            continue;
        }

        let stack = view.stacks().get(&service.stack_id);
        let tagged = TaggedService::of(service, stack.map_or("", |stack| &stack.name));
        let known = view
            .following()
            .and_then(|all| all.tags.get(&service.spec.name));
        if tagged.is_some_and(|tagged| tagged.is_due(known, now)) {
            let login = service.spec.task.container.registry_auth.as_ref();
            let login = login.map(|login| String::from_utf8_lossy(&login.auth));
            due.insert(&service.spec.name, login);
        }
    }
    if due.is_empty() {
        return;
    }

    let json = format!("{}\n", serde_json::json!(due));
    let mut command = minictl(options);
    job.start(command.arg("check-tags").spawn(), now);
    if let Some(input) = job.process.as_mut().and_then(|child| child.stdin.as_mut()) {
        // If this fails, the check fails too, and says why.
        let _ = input.write_all(json.as_bytes()).await;
    }
}

/// Returns the command `minictl internal` for this daemon. Its errors go to the daemon's log, and
/// it ends when its standard input is closed.
fn minictl(options: &Options) -> Command {
    let mut command = Command::new(&options.minictl);
    command
        .args(crate::ui::minictl(options).iter().skip(1))
        .arg("internal")
        .env_remove("NOTIFY_SOCKET")
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .kill_on_drop(true);
    command
}

/// One kind of check, of which at most one runs. Dropping this kills it.
#[derive(Default)]
struct Job {
    process: Option<Child>,
    started_at: Option<Timestamp>,
    failed_at: Option<Timestamp>,
}

impl Job {
    fn start(&mut self, spawned: io::Result<Child>, now: Timestamp) {
        self.started_at = Some(now);
        match spawned {
            Ok(process) => self.process = Some(process),
            Err(error) => self.fail(&error.to_string(), now),
        }
    }

    /// Returns whether the next check may start.
    fn is_free(&mut self, now: Timestamp) -> bool {
        match self.process.as_mut().map(Child::try_wait) {
            None => {}
            Some(Ok(None)) => return false,
            Some(Ok(Some(status))) if status.success() => self.process = None,
            Some(Ok(Some(status))) => self.fail(&status.to_string(), now),
            Some(Err(error)) => self.fail(&error.to_string(), now),
        }
        self.failed_at
            .is_none_or(|failed| !failed.is_within(PAUSE_AFTER_FAILURE, now))
    }

    fn fail(&mut self, error: &str, now: Timestamp) {
        tracing::warn!(error, "the check of a followed branch or tag has failed");
        self.process = None;
        self.failed_at = Some(now);
    }
}
