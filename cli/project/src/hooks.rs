//! The hooks `post_start` and `pre_stop`. A container has them as labels, so that commands without
//! compose files run them too.

use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use engine::{Container, ExecSpec, Status};
use model::{Hook, TaskSpec};

use crate::error::{Error, Result};
use crate::labels;
use crate::readiness::Verdict;
use crate::runner::{Runner, indented};

/// The most bytes of a hook's output that are shown.
const MAX_OUTPUT: u64 = 64 << 10;

/// The labels for the hooks of a service.
pub(crate) fn labels(task: &TaskSpec) -> impl Iterator<Item = (String, String)> {
    let all = [
        (labels::POST_START, &task.post_start),
        (labels::PRE_STOP, &task.pre_stop),
    ];
    let given = all.into_iter().filter(|(_, hooks)| !hooks.is_empty());
    given.map(|(label, hooks)| (label.to_owned(), serde_json::json!(hooks).to_string()))
}

pub(crate) fn hooks(container: &Container, label: &str) -> Vec<Hook> {
    serde_json::from_str(labels::get(container, label)).unwrap_or_default()
}

/// The condition that ends a hook early.
#[derive(Clone, Copy)]
enum Limit {
    /// The cancellation of the runner.
    Cancellation,
    /// This time, and nothing else. A hook that saves data must survive the Ctrl-C that it follows.
    Time(Duration),
}

impl Runner<'_> {
    /// Runs a command in a container and waits for it.
    ///
    /// # Errors
    /// If it can't be started, or exits with another code than 0. The error has its output.
    pub fn run_hook(&self, container: &Container, hook: &Hook) -> Result<()> {
        self.run_hook_within(container, hook, Limit::Cancellation)
    }

    fn run_hook_within(&self, container: &Container, hook: &Hook, limit: Limit) -> Result<()> {
        let Hook {
            command,
            user,
            privileged,
            working_dir,
            environment,
        } = hook.clone();
        let spec = ExecSpec {
            command,
            user,
            privileged,
            workdir: working_dir,
            env: environment,
            ..ExecSpec::default()
        };
        let failed = || Error::io("execute", &self.engine.config().minirun);
        let mut command = self
            .engine
            .containers()
            .exec_command(container.id(), &spec)?;
        if let Limit::Time(_) = limit {
            // A terminal sends Ctrl-C to our whole process group.
            command.process_group(0);
        }
        let (mut child, output) = spawn(command).map_err(failed())?;
        let line = hook.command.join(" ");
        let look = |_| {
            Ok(match child.try_wait().map_err(failed())? {
                Some(_) => Verdict::Ready,
                None => Verdict::Waiting(format!("the hook `{line}` has not finished")),
            })
        };
        let name = container.name();
        let waited = match limit {
            Limit::Cancellation => self.wait("Container", name, None, look),
            Limit::Time(timeout) => self.wait_to_the_end("Container", name, Some(timeout), look),
        };
        let status = child.kill().and_then(|()| child.wait()).map_err(failed())?;
        waited?;
        let failure = format!("`{line}` failed in {name} ({status})");
        let output = output.join().unwrap_or_default();
        self.end_hook(container, &output, (!status.success()).then_some(failure))
    }

    /// Reports the output of a hook, or adds it to the reason why the hook has failed.
    pub(crate) fn end_hook(
        &self,
        container: &Container,
        output: &[u8],
        failure: Option<String>,
    ) -> Result<()> {
        if let Some(why) = failure {
            return Err(Error::Hook(why + &indented(output)));
        }
        for line in String::from_utf8_lossy(output).lines() {
            self.tell(
                "Container",
                labels::final_name(container),
                &format!("Hook: {line}"),
            );
        }
        Ok(())
    }

    /// Fails if a `pre_stop` hook has failed since this runner was made.
    pub fn check_stop_hooks(&self) -> Result<()> {
        if self.has_failed_hook.load(Ordering::Relaxed) {
            Err(Error::Hook(
                "pre_stop failed; the container was stopped anyway".to_owned(),
            ))
        } else {
            Ok(())
        }
    }

    /// Runs the `post_start` hooks of a container, up to the first that fails.
    ///
    /// # Errors
    /// As [`Runner::run_hook`].
    pub fn after_start(&self, container: &Container) -> Result<()> {
        let hooks = hooks(container, labels::POST_START);
        hooks
            .iter()
            .try_for_each(|hook| self.run_hook(container, hook))
    }

    /// Runs the `pre_stop` hooks of a container, if it runs. A failure is only a warning, or
    /// nothing could stop the container.
    pub(crate) fn before_stop(&self, container: &Container) {
        let grace = container.record.spec.container.stop_timeout.unwrap_or(0);
        let timeout = Hook::PRE_STOP_TIMEOUT.max(Duration::from_secs(grace.unsigned_abs()));
        for hook in hooks(container, labels::PRE_STOP) {
            let now = self.engine.containers().get(container.id());
            if now.is_ok_and(|now| now.state.status == Status::Running)
                && let Err(error) = self.run_hook_within(container, &hook, Limit::Time(timeout))
            {
                self.has_failed_hook.store(true, Ordering::Relaxed);
                self.warn(&sys::error::chain(&error));
            }
        }
    }
}

/// Starts a hook, and a thread that returns the beginning of its output.
fn spawn(mut command: Command) -> io::Result<(Child, JoinHandle<Vec<u8>>)> {
    let (mut reader, writer) = io::pipe()?;
    command
        .stdin(Stdio::null())
        .stdout(writer.try_clone()?)
        .stderr(writer);
    let read = move || {
        let mut kept = Vec::new();
        let _ = (&mut reader).take(MAX_OUTPUT).read_to_end(&mut kept);
        let _ = io::copy(&mut reader, &mut io::sink());
        kept
    };
    Ok((command.spawn()?, thread::spawn(read)))
}
