//! Runs the hooks `post_start` and `pre_stop` in the container of a task.

use std::time::Duration;

use api::v1::ExecSpec;
use model::Hook;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::executor::Executor;
use crate::failure::Failure;
use crate::step::Observed;

/// How many bytes from the end of a failed hook's output are reported.
const MAX_OUTPUT: usize = 300;

/// How long the exit of a container may take to be seen.
const EXIT_DELAY: Duration = Duration::from_millis(500);

/// Runs the `post_start` hooks of a container that was last seen as `observed`. If the container
/// exits meanwhile, the failure is about that, and not about the hook.
pub(crate) async fn after_start(
    executor: &dyn Executor,
    container: &str,
    observed: &Observed,
    hooks: &[Hook],
) -> Result<(), Failure> {
    let Err(failure) = run(executor, container, "post_start", hooks).await else {
        return Ok(());
    };

    let next = timeout(EXIT_DELAY, executor.next(container, observed)).await;
    match next.ok().and_then(Result::ok).map(|found| found.observed) {
        Some(Observed::Exited { exit_code, .. }) => Err(Failure::Invalid(format!(
            "it exited with {exit_code} before its post_start hook had ended; see its log"
        ))),
        _ => Err(failure),
    }
}

/// Runs hooks in order, up to the first that fails. `kind` is their key in a compose file. Dropping
/// the future stops the hook that runs.
pub(crate) async fn run(
    executor: &dyn Executor,
    container: &str,
    kind: &str,
    hooks: &[Hook],
) -> Result<(), Failure> {
    for (number, hook) in (1..).zip(hooks) {
        let result = run_one(executor, container, hook).await;
        // The command may contain a password, and read-only keys see this error.
        result.map_err(|why| Failure::Invalid(format!("its {kind} hook number {number} {why}")))?;
    }
    Ok(())
}

/// Runs a hook. The error continues a sentence about it.
async fn run_one(executor: &dyn Executor, container: &str, hook: &Hook) -> Result<(), String> {
    let spec = ExecSpec {
        command: hook.command.clone(),
        env: hook.environment.clone(),
        user: hook.user.clone().unwrap_or_default(),
        workdir: hook.working_dir.clone().unwrap_or_default(),
        privileged: hook.privileged,
        ..ExecSpec::default()
    };
    // The end of the input would mean that the caller has left.
    let (_input, no_input) = mpsc::channel(1);
    let (sender, mut pieces) = mpsc::channel(1);

    let mut output = Vec::new();
    let mut exit_code = None;
    let process = executor.exec(container, &spec, no_input, sender);
    let reading = async {
        while let Some(piece) = pieces.recv().await {
            output.extend_from_slice(&piece.stdout);
            output.extend_from_slice(&piece.stderr);
            output.drain(..output.len().saturating_sub(MAX_OUTPUT));
            exit_code = exit_code.or(piece.exit_code);
        }
    };
    let (ended, ()) = tokio::join!(process, reading);
    ended.map_err(|failure| format!("can't run: {failure}"))?;

    let output = String::from_utf8_lossy(&output);
    let words = output.split(|letter: char| letter.is_whitespace() || letter.is_control());
    let output = words
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join(" ");
    match exit_code {
        Some(0) => Ok(()),
        Some(code) if output.is_empty() => Err(format!("exited with {code}")),
        Some(code) => Err(format!("exited with {code}: {output}")),
        None => Err("was interrupted".to_owned()),
    }
}
