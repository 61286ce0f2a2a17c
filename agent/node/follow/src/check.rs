//! One check of a repository, for all of its followers.

use std::collections::BTreeMap;

use model::following::{Following, Head, Inputs, Repository};
use orchestrator::following::{
    Check, References, Work, due_work, inputs_to_skip, note_references, skip_head,
};

use crate::error::Error;
use crate::git::{Remote, Trust};
use crate::now;
use crate::output::one_line;
use crate::store::Store;
use crate::workspace::Workspace;

/// The name of a check's own directory. No application has it.
const USER: &str = ".check";

/// Asks the repository with this address for its branches and tags, and stores the heads of its
/// followers, or why there is no answer. `before` is what is followed now, and `is_taken` says
/// which names a new preview can't have.
///
/// # Errors
/// The result can't be stored.
pub fn check(
    store: &Store,
    address: &str,
    before: &Following,
    workspace: &Workspace,
    is_taken: &dyn Fn(&str) -> bool,
) -> Result<(), Error> {
    let Some(repository) = before.repositories.get(address) else {
        return Ok(());
    };
    let answer = ask(repository, workspace).map_err(|error| one_line(&sys::error::chain(&error)));
    let check = Check {
        repository: address,
        references: answer
            .as_ref()
            .map(|answer| &answer.references)
            .map_err(String::as_str),
        before,
        is_taken,
    };

    let mut expected = before.clone();
    note_references(&mut expected, &check, now());
    // If this fails, each deployment compares its own inputs, and reports what is wrong.
    let unaffected = match &answer {
        Ok(answer) => unaffected(&expected, address, &answer.remote, workspace).unwrap_or_default(),
        Err(_) => BTreeMap::new(),
    };

    store.update(|following| {
        note_references(following, &check, now());
        for (name, (head, inputs)) in &unaffected {
            if let Some(follower) = following.followers.get_mut(name)
                && follower.head.as_ref() == Some(head)
                && inputs_to_skip(follower) == Some(inputs)
            {
                skip_head(follower, head);
            }
        }

        if let (Some(stored), Ok(answer)) = (following.repositories.get_mut(address), &answer)
            && stored.known_hosts == repository.known_hosts
        {
            stored.known_hosts.clone_from(&answer.known_hosts);
        }
        Ok(())
    })
}

struct Answer {
    remote: Remote,
    references: References,
    /// The keys of ssh servers, with that of a first contact.
    known_hosts: String,
}

fn ask(repository: &Repository, workspace: &Workspace) -> Result<Answer, Error> {
    let (home, _lock) = workspace.home(USER)?;
    let remote = Remote::open(repository, &home, Trust::None)?;
    Ok(Answer {
        references: remote.references()?,
        known_hosts: remote.known_hosts()?,
        remote,
    })
}

/// Returns the followers whose new head changes none of their inputs, each with both. So a commit
/// to one of many folders is read once, and starts one deployment.
fn unaffected(
    following: &Following,
    address: &str,
    remote: &Remote,
    workspace: &Workspace,
) -> Result<BTreeMap<String, (Head, Inputs)>, Error> {
    let mut by_commit: BTreeMap<&str, Vec<(&String, &Head, &Inputs)>> = BTreeMap::new();
    for (name, follower) in &following.followers {
        if let (Some(head), Some(inputs)) = (&follower.head, inputs_to_skip(follower))
            && follower.spec.repository == address
            && due_work(follower, now()) == Some(Work::NewHead)
        {
            by_commit
                .entry(&head.commit)
                .or_default()
                .push((name, head, inputs));
        }
    }
    // The fetch of a large commit would hold up the next check for nothing.
    by_commit.retain(|_, followers| followers.len() > 1);

    let mut unaffected = BTreeMap::new();
    for (commit, followers) in by_commit {
        let Some(_lock) = workspace.try_lock_clone()? else {
            break;
        };
        let clone = workspace.clone_path()?;
        remote.fetch(commit, followers[0].1, &clone)?;
        let tree = remote.tree(commit, &clone)?;

        for (name, head, inputs) in followers {
            if tree.has_same(inputs, head) {
                unaffected.insert(name.clone(), (head.clone(), inputs.clone()));
            }
        }
    }
    Ok(unaffected)
}
