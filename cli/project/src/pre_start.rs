//! The hook `pre_start`: containers that run to their end before a service starts.

use std::sync::OnceLock;

use engine::{Container, RunSpec};
use spec::mount::VolumesFrom;

use crate::error::{Error, Result};
use crate::labels;
use crate::readiness::Verdict;
use crate::runner::{Runner, is_active};

/// Runs the hooks of one service once, however many of its replicas start. It holds the reason if
/// they have failed.
#[derive(Default)]
pub(crate) struct PreStart(OnceLock<Option<String>>);

impl PreStart {
    /// Leaves the hooks out, because a replica runs already.
    pub(crate) fn skip(&self) {
        self.0.get_or_init(|| None);
    }

    /// Starts a container when the hooks have succeeded.
    pub(crate) fn start(&self, runner: &Runner<'_>, container: &Container) -> Result<()> {
        let run = || {
            runner
                .before_start(container)
                .err()
                .map(|error| sys::error::chain(&error))
        };
        match self.0.get_or_init(run) {
            None => runner.start_container(container.id()),
            Some(why) => runner
                .check_cancelled()
                .and(Err(Error::NotReady(why.clone()))),
        }
    }
}

impl Runner<'_> {
    fn before_start(&self, container: &Container) -> Result<()> {
        for (index, hook) in container.record.spec.pre_start.iter().enumerate() {
            self.remove_hook_containers(|service| service == labels::service(container))?;
            let own = self.engine.containers().create(&spec(container, hook))?;
            let name = format!("pre_start[{index}]");
            let mut code = None;
            let ended = self.start_container(own.id()).and_then(|()| {
                self.wait("Service", labels::service(container), None, |_| {
                    if is_active(&self.engine.containers().get(own.id())?) {
                        return Ok(Verdict::Waiting(format!(
                            "the hook {name} has not finished"
                        )));
                    }
                    code = Some(self.engine.containers().wait(own.id())?.exit_code);
                    Ok(Verdict::Ready)
                })
            });
            let output = self.end_of_log(&own);
            self.remove_container(&own, None, true)?;
            let failure = match ended {
                Ok(()) => code
                    .filter(|code| *code != 0)
                    .map(|code| format!("{name} exited with code {code}")),
                Err(error) => Some(format!("{name}: {}", sys::error::chain(&error))),
            };
            self.end_hook(container, &output, failure)?;
        }
        Ok(())
    }

    /// Removes the containers of hooks that a killed command has left, for the services that
    /// `is_meant` accepts. The caller has the project's lock.
    pub(crate) fn remove_hook_containers(&self, is_meant: impl Fn(&str) -> bool) -> Result<()> {
        for one in self.engine.containers().list(true)? {
            if labels::get(&one, labels::PROJECT) == self.name
                && !labels::get(&one, labels::HOOK).is_empty()
                && is_meant(labels::service(&one))
            {
                self.remove(&one, None, true)?;
            }
        }
        Ok(())
    }
}

/// The container of a hook. It has no hash, so no command takes it for one of the service.
fn spec(container: &Container, hook: &RunSpec) -> RunSpec {
    let mut spec = hook.clone();
    for (name, value) in [
        (labels::PROJECT, labels::get(container, labels::PROJECT)),
        (labels::SERVICE, labels::service(container)),
        (labels::HOOK, "pre_start"),
    ] {
        let labels = &mut spec.container.labels;
        labels.insert(name.to_owned(), value.to_owned());
    }

    // The name may mean another image by now.
    if spec.container.image == labels::image_name(container) {
        spec.image_id = Some(container.record.image_id.clone());
    }
    let of_service = VolumesFrom {
        container: container.id().to_owned(),
        read_only: None,
    };
    spec.volumes_from.insert(0, of_service);
    spec.write_access = container.record.spec.write_access.clone();
    spec
}
