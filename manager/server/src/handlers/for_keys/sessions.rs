//! The requests with which a key runs commands in an application, or reaches into its tasks.

use api::v1::task_access::What;
use api::v1::{ExecInput, ExecOutput, ExecSpec, TaskAccess};
use futures_util::{StreamExt, stream};
use orchestrator::keys::{self, Intent, Session};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::KeyApi;
use crate::budget::RequestClass;
use crate::handlers::keys::status;
use crate::handlers::run;
use crate::node_requests::exec::{self, running_task};

type Replies = ReceiverStream<Result<ExecOutput, Status>>;

impl KeyApi {
    pub(super) async fn run(self, mut input: Streaming<ExecInput>) -> Result<Replies, Status> {
        let mut first = input.message().await?.unwrap_or_default();
        let api = self.refreshed()?;
        if let Some(spec) = &mut first.spec {
            spec.task = api.own_service(&spec.task, Intent::Change)?.0.id.clone();
        }

        drop(api.budget.clone().turn(RequestClass::Deployment).await);
        run::run(
            &api.manager,
            Some(&api.key.id),
            first,
            api.while_valid(input),
        )
        .await
    }

    pub(super) async fn exec(self, mut input: Streaming<ExecInput>) -> Result<Replies, Status> {
        let mut first = input.message().await?.unwrap_or_default();
        let api = self.refreshed()?;
        let ExecSpec {
            task,
            command: _,
            tty: _,
            stdin: _,
            env: _,
            user: _,
            workdir: _,
            privileged,
            size: _,
            debug_image,
            detach: _,
        } = first.spec.get_or_insert_default();

        let session = Session::Shell {
            is_privileged: *privileged,
            image: Some(debug_image.as_str()).filter(|image| !image.is_empty()),
        };
        *task = api.enter(task, session)?;
        let input = stream::iter([Ok(first)]).chain(api.while_valid(input));
        exec::exec(&api.manager, input).await
    }

    pub(super) async fn access_task(
        self,
        mut input: Streaming<ExecInput>,
    ) -> Result<Replies, Status> {
        let mut first = input.message().await?.unwrap_or_default();
        let api = self.refreshed()?;
        let TaskAccess { task, what } = first.access.get_or_insert_default();

        let session = match what {
            // `port-forward` asks for nothing to learn whether it is allowed.
            Some(What::Port(_)) | None => Session::Tunnel,
            Some(What::Processes(_) | What::Signal(_)) => Session::Processes,
            Some(What::Streams(_) | What::CopyFrom(_) | What::CopyTo(_)) => Session::Shell {
                is_privileged: false,
                image: None,
            },
        };
        *task = api.enter(task, session)?;
        let input = stream::iter([Ok(first)]).chain(api.while_valid(input));
        exec::access_task(&api.manager, input).await
    }

    /// Returns the ID of the running task that a name stands for, if the key may enter that.
    fn enter(&self, name: &str, session: Session<'_>) -> Result<String, Status> {
        let is_own = self.own_service(name, Intent::Read).is_ok() || self.own_task(name).is_ok();
        if !is_own {
            return Err(self.not_found("service or task", name));
        }

        let task = running_task(&self.view, name)?;
        let (service, stack) = self.own_service(&task.service_id, Intent::Change)?;
        keys::check_session(&self.view, &self.key, stack, service, &task, session)
            .map_err(status)?;

        Ok(task.id.clone())
    }
}
