//! Finds another manager when the host of a context is off.
//!
//! A command first asks the context's host for the other managers of its cluster, and the context
//! keeps the answer. If ssh can't reach the host, those are tried with the same user and port. One
//! of them is used only if it says that it is a manager of the same cluster.

use std::io::Read;
use std::process::Stdio;
use std::time::{Duration, Instant};

use crate::error::Error;
use crate::saved::{Contexts, KnownCluster};
use crate::ssh;

/// How long a host may take to answer if there are others to try.
const TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const MAX_ANSWER_BYTES: u64 = 16 << 10;

/// The result of asking a host.
enum Answer {
    Manager(KnownCluster),
    /// It was reached, but is no manager, or its daemon doesn't run.
    Other,
    /// ssh has failed, and has printed why.
    Failed,
    TimedOut,
}

/// Returns the ssh destination to use in place of `host`, which is that of the `context`; `None` if
/// the command should use `host` itself.
///
/// # Errors
/// ssh can't log in to `host`, and no other manager answers.
pub fn find(context: &str, host: &str) -> Result<Option<String>, Error> {
    let known = Contexts::load()?.get(context)?.cluster.clone();
    let has_others = known.iter().any(|known| !known.managers.is_empty());

    let answer = ask(host, has_others.then_some(TIMEOUT))?;
    match &answer {
        Answer::Manager(cluster) if known.as_ref() != Some(cluster) => {
            // The command works without it, also with a read-only home directory.
            let _ = remember(context, cluster.clone());
            return Ok(None);
        }
        Answer::Manager(_) | Answer::Other => return Ok(None),
        Answer::Failed | Answer::TimedOut => {}
    }

    let known = known.unwrap_or_default();
    for name in &known.managers {
        if let Some(other) = ssh::with_host_name(host, name)
            && let Answer::Manager(cluster) = ask(&other, Some(TIMEOUT))?
            && cluster.id == known.id
        {
            return Ok(Some(other));
        }
    }

    match answer {
        Answer::Failed => Err(Error::setting(ssh::login_hint(host))),
        _ => Ok(None),
    }
}

fn remember(context: &str, cluster: KnownCluster) -> Result<(), Error> {
    let mut contexts = Contexts::load()?;
    if let Some(saved) = contexts.contexts.get_mut(context) {
        saved.cluster = Some(cluster);
    }
    contexts.save()
}

fn ask(host: &str, timeout: Option<Duration>) -> Result<Answer, Error> {
    let failed = |error| Error::setting(ssh::not_installed(error));
    let mut child = ssh::command(host, &["minictl", "internal", "managers"])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(failed)?;

    // ssh's own time limit doesn't apply to a shared connection whose host has gone.
    let began = Instant::now();
    let status = loop {
        match child.try_wait().map_err(failed)? {
            Some(status) => break status,
            None if timeout.is_some_and(|timeout| began.elapsed() > timeout) => {
                child.kill().and_then(|()| child.wait()).map_err(failed)?;
                return Ok(Answer::TimedOut);
            }
            None => std::thread::sleep(POLL_INTERVAL),
        }
    };
    if status.code() == Some(ssh::CONNECTION_FAILED) {
        return Ok(Answer::Failed);
    }

    let output = child.stdout.take().map(|out| out.take(MAX_ANSWER_BYTES));
    let cluster = output.and_then(|output| serde_json::from_reader(output).ok());
    Ok(cluster.map_or(Answer::Other, Answer::Manager))
}
