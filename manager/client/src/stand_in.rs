//! Finds another manager when the host of a context is off.
//!
//! A command first asks the context's host for the other managers of its cluster, and the context
//! keeps the answer. If ssh can't reach the host, those are tried with the same user and port. One
//! of them is used only if it confirms that the host is a manager of its cluster. Any server can
//! name the IDs of another cluster, so both must also have given the same [`proof`].

use std::io::Read;
use std::process::Stdio;
use std::time::{Duration, Instant};

use sha2::{Digest, Sha256};

use crate::error::Error;
use crate::saved::{Contexts, KnownCluster};
use crate::ssh;

/// How long a host may take to answer if there are others to try.
const TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const MAX_ANSWER_BYTES: u64 = 16 << 10;
/// The most names and addresses that a server can make the client log in to.
const MAX_TRIED: usize = 16;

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
/// ssh can't log in to `host`, and no other manager confirms that it is one of them.
pub fn find(context: &str, host: &str) -> Result<Option<String>, Error> {
    let known = Contexts::load()?.get(context)?.cluster.clone();
    let has_others = known.iter().any(|known| !known.managers.is_empty());

    let answer = ask(host, context, has_others.then_some(TIMEOUT))?;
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
    let mut hint = ssh::login_hint(host);
    for name in known.managers.iter().take(MAX_TRIED) {
        if let Some(other) = ssh::with_host_name(host, name)
            && let Answer::Manager(cluster) = ask(&other, context, Some(TIMEOUT))?
        {
            if confirms(&cluster, &known) {
                return Ok(Some(other));
            }
            hint = format!(
                "{}\n{other} doesn't confirm that {host} is a manager of its cluster; if you mean that cluster, name one of its managers with -H",
                ssh::login_hint(host)
            );
        }
    }

    match answer {
        Answer::Failed => Err(Error::setting(hint)),
        _ => Ok(None),
    }
}

/// Returns a text that only the managers of one cluster can know, from their join token. It is of
/// no use for a context with another name.
pub fn proof(context: &str, manager_token: &str) -> String {
    let digest = Sha256::digest(format!("stand-in\0{context}\0{manager_token}"));
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Whether the answer of a `stand_in` shows that the `first` one came from one of its managers.
fn confirms(stand_in: &KnownCluster, first: &KnownCluster) -> bool {
    !first.proof.is_empty()
        && stand_in.proof == first.proof
        && stand_in.manager_ids.contains(&first.node_id)
}

fn remember(context: &str, cluster: KnownCluster) -> Result<(), Error> {
    let mut contexts = Contexts::load()?;
    if let Some(saved) = contexts.contexts.get_mut(context) {
        saved.cluster = Some(cluster);
    }
    contexts.save()
}

fn ask(host: &str, context: &str, timeout: Option<Duration>) -> Result<Answer, Error> {
    let failed = |error| Error::setting(ssh::not_installed(error));
    let option = format!("--for-context={context}");
    let mut child = ssh::command(host, &["minictl", "internal", "managers", &option])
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stand_in_must_confirm_the_first_host() {
        let answer = |node: &str, other: &str, proof: String| KnownCluster {
            node_id: node.to_owned(),
            manager_ids: vec![other.to_owned()],
            proof,
            ..KnownCluster::default()
        };
        let stand_in = answer("two", "one", proof("prod", "token"));
        for (what, node, proof, expected) in [
            ("its manager", "one", proof("prod", "token"), true),
            ("a former manager", "old", proof("prod", "token"), false),
            ("another cluster", "one", proof("prod", "guess"), false),
            ("a copied answer", "one", proof("staging", "token"), false),
            ("no proof", "one", String::new(), false),
        ] {
            let first = answer(node, "two", proof);
            assert_eq!(confirms(&stand_in, &first), expected, "{what}");
        }
    }
}
