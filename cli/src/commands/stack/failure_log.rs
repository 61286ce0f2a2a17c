//! Shows what the new tasks of a failed deployment have written.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::v1::{ListTasksRequest, LogLine, LogsRequest};
use client::Client;
use console::print_stderr;
use model::{Deployment, DeploymentOutcome};
use tonic::{Code, Status};

/// The number of lines that are searched for errors, from the end of each task's log.
const SEARCHED: u64 = 500;
/// The most lines with errors that are shown, besides the last ones.
const ERRORS: usize = 4;
const LAST: usize = 6;
/// The log of a service that was just removed can only be read once its node has archived it.
const ARCHIVE_WAIT: Duration = Duration::from_secs(2);
const ERROR_WORDS: [&str; 6] = ["error", "exception", "fatal", "panic", "refused", "denied"];

/// Prints the important lines of the last new task of the service that has failed.
pub(super) fn show(client: &Client, deployment: &Deployment) -> Result<(), client::Error> {
    let service = &deployment.failed_service;
    if service.is_empty() {
        return Ok(());
    }
    let mut result = client.run(read(client, deployment));
    if result.as_ref().is_ok_and(Vec::is_empty) && !deployment.added_service_ids.is_empty() {
        std::thread::sleep(ARCHIVE_WAIT);
        result = client.run(read(client, deployment));
    }
    let lines = match result {
        Ok(lines) => lines,
        // A deploy key may have no right to read logs.
        Err(status) if status.code() == Code::PermissionDenied => return Ok(()),
        Err(status) => return Err(client.error(&status)),
    };

    let text = String::from_utf8_lossy(&lines);
    let excerpt = excerpt(&text.lines().collect::<Vec<_>>());
    if !excerpt.is_empty() {
        let stack = &deployment.spec.name;
        let since = deployment.meta.created_at;
        print_stderr(&format!(
            "From the log of {service} (`minictl logs --since {since:.0} -p {stack}` has all of it):\n"
        ));
        for line in excerpt {
            print_stderr(&format!("  {}\n", console::text::printable(line)));
        }
    }
    Ok(())
}

/// Returns the output of the new task that has failed first, or else of any new one.
async fn read(client: &Client, deployment: &Deployment) -> Result<Vec<u8>, Status> {
    let stack = deployment.spec.name.clone();
    let request = ListTasksRequest {
        stack: stack.clone(),
        ..ListTasksRequest::default()
    };
    let views = client.connection().list_tasks(request).await?.tasks;
    let is_undone = deployment.outcome() == DeploymentOutcome::RolledBack;

    let mut old = BTreeSet::new();
    let mut failed = BTreeSet::new();
    for task in views.into_iter().filter_map(|view| view.task) {
        if task.meta.created_at < deployment.meta.created_at || (is_undone && task.is_wanted()) {
            old.insert(task.id);
        } else if task.status.exit_code.is_some() && !task.status.error.is_empty() {
            failed.insert(task.id);
        }
    }

    let request = LogsRequest {
        stack,
        tail: Some(SEARCHED),
        since_ms: deployment.meta.created_at.as_millis(),
        archived: true,
        ..LogsRequest::default()
    };
    let mut stream = client.connection().logs(request).await?;
    let mut by_task = BTreeMap::<String, Vec<u8>>::new();
    while let Some(reply) = stream.message().await? {
        let is_wanted = |line: &LogLine| {
            let service = line.task_name.rsplit_once('.').map(|(service, _)| service);
            service == Some(&deployment.failed_service) && !old.contains(&line.task_id)
        };
        for line in reply.lines.into_iter().filter(is_wanted) {
            by_task.entry(line.task_id).or_default().extend(line.data);
        }
    }

    let best = by_task
        .into_iter()
        .max_by_key(|(id, output)| (failed.contains(id), output.len()));
    Ok(best.map(|(_, output)| output).unwrap_or_default())
}

/// Picks the last lines, and the first errors before them: many languages print the message above
/// a long stack trace.
fn excerpt<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    let (earlier, last) = lines.split_at(lines.len().saturating_sub(LAST));
    let is_error = |line: &&str| {
        let text = line.to_ascii_lowercase();
        !line.starts_with([' ', '\t']) && ERROR_WORDS.iter().any(|word| text.contains(word))
    };

    let mut picked: Vec<&str> = earlier
        .iter()
        .copied()
        .filter(is_error)
        .take(ERRORS)
        .collect();
    if picked.len() < earlier.len() {
        picked.push("...");
    }
    picked.extend(last);
    picked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_above_a_long_trace_is_shown() {
        let mut lines = vec!["Booting", "PG::UndefinedColumn: ERROR: no column `due`"];
        lines.extend(["\tfrom lib/errors.rb:12"; 60]);

        let shown = excerpt(&lines);
        assert_eq!(shown[..2], [lines[1], "..."]);
        assert_eq!(shown.len(), 2 + LAST);
        assert_eq!(excerpt(&lines[..2]), lines[..2]);
    }
}
