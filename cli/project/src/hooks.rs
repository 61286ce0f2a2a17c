//! The hooks `post_start` and `pre_stop`. A container has them as labels, so that commands without compose files run them too.

use compose::{Hook, HostOptions};
use engine::{Container, ExecSpec, Status};

use crate::error::{Error, Result};
use crate::labels;
use crate::runner::{Runner, indented};

/// The labels for the hooks of a service.
pub(crate) fn labels(host: &HostOptions) -> impl Iterator<Item = (String, String)> {
    let all = [
        (labels::POST_START, &host.post_start),
        (labels::PRE_STOP, &host.pre_stop),
    ];
    let given = all.into_iter().filter(|(_, hooks)| !hooks.is_empty());
    given.map(|(label, hooks)| (label.to_owned(), serde_json::json!(hooks).to_string()))
}

fn hooks(container: &Container, label: &str) -> Vec<Hook> {
    serde_json::from_str(labels::get(container, label)).unwrap_or_default()
}

impl Runner<'_> {
    /// Runs a command in a container and waits for it.
    ///
    /// # Errors
    /// If it can't be started, or exits with another code than 0. The error has its output.
    pub fn run_hook(&self, container: &Container, hook: &Hook) -> Result<()> {
        let spec = ExecSpec {
            command: hook.command.clone(),
            user: hook.user.clone(),
            privileged: hook.privileged,
            workdir: hook.working_dir.clone(),
            env: hook.environment.clone(),
            ..ExecSpec::default()
        };
        let output = self.engine.exec_command(container.id(), &spec)?.output();
        let output = output.map_err(Error::io("execute", &self.engine.config().minirun))?;
        if output.status.success() {
            return Ok(());
        }
        Err(Error::Hook(format!(
            "`{}` failed in {} ({}){}",
            hook.command.join(" "),
            container.name(),
            output.status,
            indented(&[output.stdout, output.stderr].concat())
        )))
    }

    /// Runs the `post_start` hooks of a container, up to the first that fails.
    pub(crate) fn after_start(&self, container: &Container) -> Result<()> {
        let hooks = hooks(container, labels::POST_START);
        hooks
            .iter()
            .try_for_each(|hook| self.run_hook(container, hook))
    }

    /// Runs the `pre_stop` hooks of a container, if it runs. A failure is only a warning, or nothing could stop the container.
    pub(crate) fn before_stop(&self, container: &Container) {
        for hook in hooks(container, labels::PRE_STOP) {
            let now = self.engine.container(container.id());
            if now.is_ok_and(|now| now.state.status == Status::Running)
                && let Err(error) = self.run_hook(container, &hook)
            {
                self.warn(&sys::error::chain(&error));
            }
        }
    }
}
